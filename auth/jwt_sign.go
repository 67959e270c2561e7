package auth

import (
	"crypto"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"

	"github.com/go-jose/go-jose/v4"

	"mainstem/internal/textfile"
)

// SignJWT returns a token with the claims. It signs with the first private key or block of type SECRET in a
// PEM file, and with the first algorithm for this key. keyID can be "".
func SignJWT(pemFile []byte, keyID string, claims map[string]any) (token string, err error) {
	key, err := parseSigningKey(pemFile)
	if err != nil {
		return "", err
	}
	public := key
	if private, ok := key.(crypto.Signer); ok {
		public = private.Public()
	}
	algorithms, err := algorithmsOf(public)
	if err != nil {
		return "", err
	}
	options := new(jose.SignerOptions).WithType("JWT")
	if keyID != "" {
		options.WithHeader("kid", keyID)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: algorithms[0], Key: key}, options)
	if err != nil {
		return "", err
	}
	payload, err := json.Marshal(claims)
	if err != nil {
		return "", err
	}
	signed, err := signer.Sign(payload)
	if err != nil {
		return "", err
	}
	return signed.CompactSerialize()
}

func parseSigningKey(content []byte) (key any, err error) {
	found := ""
	for block, rest := pem.Decode(content); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "ENCRYPTED PRIVATE KEY" || strings.Contains(block.Headers["Proc-Type"], "ENCRYPTED") {
			return nil, errors.New("the private key has a password; decrypt it with openssl pkey")
		}
		switch found = block.Type; block.Type {
		case "PRIVATE KEY":
			return x509.ParsePKCS8PrivateKey(block.Bytes)
		case "EC PRIVATE KEY":
			return x509.ParseECPrivateKey(block.Bytes)
		case "RSA PRIVATE KEY":
			return x509.ParsePKCS1PrivateKey(block.Bytes)
		case pemTypeSecret:
			return block.Bytes, nil
		}
	}
	if found != "" {
		return nil, fmt.Errorf("a PEM block of type %.40q cannot sign; use the file with the private key, "+
			"as openssl genpkey writes it", found)
	}
	return nil, textfile.ExplainPEM(errors.New("the file has no PEM block with a private key"), content)
}
