package jointoken

import (
	"bytes"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"mainstem/internal/textfile"
)

const (
	// FileBytesMax is the largest size of a join token file.
	FileBytesMax = 16 << 10

	charsMin  = 32 // per token
	tokensMax = 8  // per file; a handshake may have to try each of them
	keyBytes  = 32
)

// Tokens holds the join tokens of a file. The zero value holds none.
type Tokens struct {
	// Warning describes a token that is probably not meant as it is written, or is "". It contains no token.
	Warning string

	secrets [][]byte
	// literal holds the lines as they are in the file, with a byte order mark or in UTF-16. Version 0.1.0 uses
	// these bytes as tokens. It is nil if version 0.1.0 rejects the file.
	literal [][]byte
}

// New returns a new random token.
func New() string {
	secret := make([]byte, 32)
	rand.Read(secret) // never returns an error
	return base64.RawURLEncoding.EncodeToString(secret)
}

// Parse reads the content of a join token file. Each line that is not blank is one token. The node
// uses the first token and accepts all of them.
func Parse(content []byte) (Tokens, error) {
	text := textfile.Decode(content)
	if err := textfile.CheckSecrets(text); err != nil {
		return Tokens{}, err
	}
	secrets, err := split(text)
	literal, literalErr := split(content)
	if err != nil && literalErr != nil {
		return Tokens{}, textfile.Explain(err, text)
	}
	t := Tokens{Warning: textfile.SecretWarning(text), secrets: secrets, literal: literal}
	if literalErr == nil && (err != nil || bytes.ContainsRune(text, utf8.RuneError)) { // The file has random bytes.
		t.secrets = literal
	}
	if t.Warning == "" && literalErr == nil &&
		!bytes.Equal(bytes.TrimPrefix(literal[0], []byte(textfile.Mark)), t.secrets[0]) {
		t.Warning = "the file is UTF-16, or has CR at the ends of lines, " +
			"so that only nodes with the same bytes accept this node; save it as UTF-8 on all nodes at the same time"
	}
	return t, nil
}

func split(content []byte) (secrets [][]byte, err error) {
	number := 0
	for line := range bytes.Lines(content) {
		number++
		secret := bytes.TrimSpace(line)
		switch {
		case len(secret) == 0:
			continue
		case len(secret) < charsMin:
			return nil, fmt.Errorf("line %d has %d characters, and a join token has at least %d; "+
				"`mainstem cluster new-token` prints a new token", number, len(secret), charsMin)
		}
		secrets = addNew(secrets, bytes.Clone(secret))
	}
	switch {
	case len(secrets) == 0:
		return nil, errors.New("there is no join token; `mainstem cluster new-token` prints a new one")
	case len(secrets) > tokensMax:
		return nil, fmt.Errorf("there are %d join tokens, and the limit is %d; remove the old ones",
			len(secrets), tokensMax)
	}
	return secrets, nil
}

// Derive returns one key of 32 bytes for each token, in the order of the file, and then those that version
// 0.1.0 derives from the file. The first key is the one to use, and all are valid. Keys for different purposes
// are independent of each other.
func (t Tokens) Derive(purpose string) [][]byte { return derive(purpose, t.secrets, t.literal) }

// DeriveForNodes is Derive for keys between nodes. A node of version 0.1.0 accepts only the literal lines of
// its file, so their keys come first. Each token is also valid after a byte order mark. Files with and without
// a mark therefore work in one cluster.
func (t Tokens) DeriveForNodes(purpose string) [][]byte {
	var marked [][]byte
	for _, secret := range t.secrets {
		marked = append(marked, append([]byte(textfile.Mark), secret...))
	}
	return derive(purpose, t.literal, t.secrets, marked)
}

func derive(purpose string, lists ...[][]byte) (keys [][]byte) {
	for _, secret := range slices.Concat(lists...) {
		key, err := hkdf.Key(sha256.New, secret, nil, "mainstem "+purpose, keyBytes)
		if err != nil {
			panic(err) // only for a key that is too long for the hash
		}
		keys = addNew(keys, key)
	}
	return keys
}

func addNew(list [][]byte, element []byte) [][]byte {
	if slices.ContainsFunc(list, func(e []byte) bool { return bytes.Equal(e, element) }) {
		return list
	}
	return append(list, element)
}
