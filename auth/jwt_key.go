package auth

import (
	"bytes"
	"cmp"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"

	"mainstem/internal/textfile"
)

const (
	keySetBytesMax       = 1 << 20
	rsaBitsMin           = 2048
	sharedSecretBytesMin = 32
	pemTypeSecret        = "SECRET"
	// algorithmEd25519 is the name that RFC 9864 gives to EdDSA with the only supported curve.
	algorithmEd25519 = "Ed25519"
)

// errNoKeys means that a key set is well-formed and has no usable key. Such a set withdraws all keys.
var errNoKeys = errors.New("no key")

// jwtKey is a key with the only algorithms for which it is accepted. Otherwise, an attacker could
// sign a token with HS256 and use a public key as the secret.
type jwtKey struct {
	id         string
	algorithms []jose.SignatureAlgorithm // several only for an RSA key that names none
	key        any
}

// selectKeys returns the keys with this ID and algorithm. An empty ID matches all keys, and a key
// without an ID matches all IDs.
func selectKeys(keys []jwtKey, id string, algorithm jose.SignatureAlgorithm) (list []any) {
	for _, k := range keys {
		if slices.Contains(k.algorithms, algorithm) && (id == "" || k.id == "" || k.id == id) {
			list = append(list, k.key)
		}
	}
	return list
}

// parseJWKS ignores keys of unsupported types. It returns errNoKeys if no key is left.
func parseJWKS(content []byte) (keys []jwtKey, err error) {
	var set struct {
		Keys []json.RawMessage `json:"keys"`
		URL  string            `json:"jwks_uri"`
	}
	if err := json.Unmarshal(content, &set); err != nil {
		return nil, fmt.Errorf("parse the JWKS: %w", cmp.Or(textfile.CheckJSON(content), err))
	}
	switch {
	case set.Keys == nil && set.URL != "":
		return nil, errors.New("this is an OpenID configuration, not a JWKS; use the URL in its member jwks_uri")
	case set.Keys == nil:
		return parseCertificateSet(content)
	}
	for _, raw := range set.Keys {
		if key, ok := parseJWK(raw); ok {
			keys = append(keys, key)
		}
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("the JWKS has %w for %s", errNoKeys, strings.Join(supportedAlgorithms, ", "))
	}
	return keys, nil
}

// parseJWK returns false if a key is invalid, or is not for a supported signature. It ignores the
// certificate of a key: no check uses it, and go-jose rejects a key whose thumbprint has padding.
func parseJWK(raw []byte) (jwtKey, bool) {
	var members map[string]json.RawMessage
	if json.Unmarshal(raw, &members) != nil {
		return jwtKey{}, false
	}
	maps.DeleteFunc(members, func(name string, _ json.RawMessage) bool { return strings.HasPrefix(name, "x5") })
	var k jose.JSONWebKey
	if raw, err := json.Marshal(members); err != nil || k.UnmarshalJSON(raw) != nil || k.Use != "" && k.Use != "sig" {
		return jwtKey{}, false
	}
	key := k.Key
	if _, shared := key.([]byte); !shared {
		key = k.Public().Key // nil if the key is invalid
	}
	algorithms, err := algorithmsOf(key)
	if named := algorithmNamed(k.Algorithm); named != "" {
		return jwtKey{k.KeyID, []jose.SignatureAlgorithm{named}, key}, slices.Contains(algorithms, named)
	}
	return jwtKey{k.KeyID, algorithms, key}, err == nil
}

// parseCertificateSet parses the key set of Firebase: an object with a PEM certificate for each key ID.
func parseCertificateSet(content []byte) (keys []jwtKey, err error) {
	var set map[string]string
	if json.Unmarshal(content, &set) == nil {
		for _, id := range slices.Sorted(maps.Keys(set)) {
			if !strings.HasPrefix(set[id], "-----BEGIN CERTIFICATE-----") {
				continue
			}
			if found, err := parsePEM([]byte(set[id])); err == nil {
				keys = append(keys, jwtKey{id, found[0].algorithms, found[0].key})
			}
		}
	}
	if len(keys) == 0 { // for example the error message of a proxy
		return nil, errors.New("the JWKS has no key, because the member keys is missing")
	}
	return keys, nil
}

var commentLine = regexp.MustCompile(`(?m)^[ \t]*#.*$`)

// parsePEM accepts public keys, certificates, and blocks of type SECRET with a shared secret.
func parsePEM(content []byte) (keys []jwtKey, err error) {
	if isBlank(commentLine.ReplaceAll(content, nil)) {
		return nil, fmt.Errorf("the file has no PEM block, and therefore %w", errNoKeys)
	}
	for rest := content; ; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			break
		}
		key, err := parsePEMBlock(block)
		if err != nil {
			return nil, err
		}
		algorithms, err := algorithmsOf(key)
		if err != nil {
			return nil, err
		}
		keys = append(keys, jwtKey{block.Headers["kid"], algorithms, key})
	}
	if len(keys) == 0 {
		return nil, textfile.ExplainPEM(errors.New("the file has no PEM block with a key"), content)
	}
	return keys, nil
}

func parsePEMBlock(block *pem.Block) (key any, err error) {
	switch block.Type {
	case "PUBLIC KEY":
		return x509.ParsePKIXPublicKey(block.Bytes)
	case "RSA PUBLIC KEY":
		return x509.ParsePKCS1PublicKey(block.Bytes)
	case "CERTIFICATE":
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		return cert.PublicKey, nil
	case pemTypeSecret:
		return bytes.Clone(block.Bytes), nil
	}
	return nil, fmt.Errorf("a PEM block of type %s is not a public key; the file must not contain private keys", block.Type)
}

// algorithmsOf returns the algorithms that fit the type of a key.
func algorithmsOf(key any) ([]jose.SignatureAlgorithm, error) {
	switch k := key.(type) {
	case *ecdsa.PublicKey:
		switch k.Curve {
		case elliptic.P256():
			return []jose.SignatureAlgorithm{jose.ES256}, nil
		case elliptic.P384():
			return []jose.SignatureAlgorithm{jose.ES384}, nil
		case elliptic.P521():
			return []jose.SignatureAlgorithm{jose.ES512}, nil
		}
		return nil, errors.New("an elliptic-curve key does not use the curve P-256, P-384 or P-521")
	case ed25519.PublicKey:
		return []jose.SignatureAlgorithm{jose.EdDSA}, nil
	case *rsa.PublicKey:
		if k.N.BitLen() >= rsaBitsMin {
			return []jose.SignatureAlgorithm{jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512}, nil
		}
		return nil, fmt.Errorf("an RSA key has fewer than %d bits", rsaBitsMin)
	case []byte:
		if len(k) >= sharedSecretBytesMin {
			return []jose.SignatureAlgorithm{jose.HS256}, nil
		}
		return nil, fmt.Errorf("a shared secret has fewer than %d bytes", sharedSecretBytesMin)
	}
	return nil, fmt.Errorf("keys of type %T are not supported", key)
}

// algorithmNamed returns the algorithm for the member alg of a token or a key.
func algorithmNamed(name string) jose.SignatureAlgorithm {
	if name == algorithmEd25519 {
		return jose.EdDSA
	}
	return jose.SignatureAlgorithm(name)
}

// ed25519Verifier verifies signatures under both names of the algorithm. go-jose supports only EdDSA.
type ed25519Verifier ed25519.PublicKey

// VerifyPayload implements jose.OpaqueVerifier.
func (key ed25519Verifier) VerifyPayload(payload, signature []byte, _ jose.SignatureAlgorithm) error {
	if !ed25519.Verify(ed25519.PublicKey(key), payload, signature) {
		return errSignature
	}
	return nil
}
