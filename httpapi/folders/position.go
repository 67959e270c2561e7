package folders

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/base64"
	"strings"

	"mainstem/httpapi/problem"
	"mainstem/httpapi/request"
	"mainstem/stream"
)

// encryptedPrefix is the beginning of an encrypted position. No stream name contains it.
const encryptedPrefix = "?"

// positionAfter returns the value of the parameter after that continues behind a stream.
func (a *API) positionAfter(c *request.Context, name stream.Name) string {
	if c.CanRead(name) && !name.IsRetired() {
		return string(name)
	}
	return encryptPosition(a.Secret(), name)
}

// encryptPosition encrypts the name of the stream after which a listing continues. It is needed if
// the client may not learn the name.
func encryptPosition(secret string, name stream.Name) string {
	return encryptedPrefix + base64.RawURLEncoding.EncodeToString(positionCipher(secret).Seal(nil, nil, []byte(name), nil))
}

// parsePosition parses the parameter after: a stream name, the beginning of one, or a result of
// encryptPosition.
func parsePosition(secret, after string) (stream.Name, error) {
	encrypted, ok := strings.CutPrefix(after, encryptedPrefix)
	if !ok {
		name, err := stream.ParseNamePrefix(after)
		return stream.Name(name), err
	}
	text, err := base64.RawURLEncoding.DecodeString(encrypted)
	if err == nil {
		text, err = positionCipher(secret).Open(nil, nil, text, nil)
	}
	if err != nil {
		return "", problem.Invalid("the parameter after",
			"is not a position of this cluster, or has expired", "start again without it")
	}
	return stream.Name(text), nil
}

func positionCipher(secret string) cipher.AEAD { return cipherFor("position in a listing", secret) }

func cipherFor(purpose, secret string) cipher.AEAD {
	key, err := hkdf.Key(sha256.New, []byte(secret), nil, purpose, 32)
	if err != nil { // All arguments except the secret are constant.
		panic(err)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		panic(err)
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		panic(err)
	}
	return aead
}
