package auth

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"mainstem/internal/textfile"
)

// keyFields lists the fields of keyEntry, for messages.
const keyFields = "a key has name, sha256, scopes, streams, grants, requests_per_second, bytes_per_second and expires, " +
	"and each of its grants only scopes and streams"

// keyEntry is one key in the file. Scopes and Streams are the short form of one grant.
type keyEntry struct {
	Name              string     `toml:"name"`
	SHA256            string     `toml:"sha256"`
	Scopes            []string   `toml:"scopes"`
	Streams           []string   `toml:"streams"`
	Grants            []KeyGrant `toml:"grants"`
	RequestsPerSecond any        `toml:"requests_per_second"` // valid only as an int64
	BytesPerSecond    any        `toml:"bytes_per_second"`    // a number, or a text with a unit
	Expires           time.Time  `toml:"expires"`
}

// KeyGrant gives an API key scopes on the streams that match one of the patterns.
type KeyGrant struct {
	Scopes  []string `toml:"scopes"`
	Streams []string `toml:"streams"`
}

// KeySpec describes a new API key.
type KeySpec struct {
	Name    string
	Grants  []KeyGrant
	Rates   Rates
	Expires time.Time // zero for never
}

// NewAPIKey generates an API key with one grant. It returns the key and its entry for the key file.
func NewAPIKey(name string, scopes, streams []string) (key, entry string, err error) {
	return NewExpiringAPIKey(name, scopes, streams, time.Time{})
}

// NewExpiringAPIKey is like NewAPIKey for a key that is valid until a time. The zero time means for ever.
func NewExpiringAPIKey(name string, scopes, streams []string, expires time.Time) (key, entry string, err error) {
	return KeySpec{Name: name, Grants: []KeyGrant{{scopes, streams}}, Expires: expires}.Generate()
}

// Generate returns a new API key and its entry for the key file.
func (s KeySpec) Generate() (key, entry string, err error) {
	key = apiKeyPrefix + rand.Text() + rand.Text()
	sum := sha256.Sum256([]byte(key))
	e := keyEntry{Name: s.Name, SHA256: hex.EncodeToString(sum[:]), Grants: s.Grants, Expires: s.Expires}
	if len(s.Grants) == 1 {
		e.Scopes, e.Streams, e.Grants = s.Grants[0].Scopes, s.Grants[0].Streams, nil
	}
	if s.Rates.RequestsPerSecond != 0 {
		e.RequestsPerSecond = int64(s.Rates.RequestsPerSecond)
	}
	if s.Rates.BytesPerSecond != 0 {
		e.BytesPerSecond = s.Rates.BytesPerSecond
	}
	if _, _, err := e.parse(); err != nil {
		return "", "", err
	}
	return key, e.format(), nil
}

// format writes the grants as inline tables. A line that an operator adds after [[key.grants]] would belong to the last grant.
func (e keyEntry) format() string {
	var b strings.Builder
	fmt.Fprintf(&b, "[[key]]\nname = %q\nsha256 = %q\n", e.Name, e.SHA256)
	if e.Grants == nil {
		fmt.Fprintf(&b, "scopes = %s\nstreams = %s\n", tomlArray(e.Scopes), tomlArray(e.Streams))
	} else {
		b.WriteString("grants = [\n")
		for _, g := range e.Grants {
			fmt.Fprintf(&b, "  { scopes = %s, streams = %s },\n", tomlArray(g.Scopes), tomlArray(g.Streams))
		}
		b.WriteString("]\n")
	}
	if e.RequestsPerSecond != nil {
		fmt.Fprintf(&b, "requests_per_second = %d\n", e.RequestsPerSecond)
	}
	if e.BytesPerSecond != nil {
		fmt.Fprintf(&b, "bytes_per_second = %d\n", e.BytesPerSecond)
	}
	if !e.Expires.IsZero() {
		fmt.Fprintf(&b, "expires = %s\n", e.Expires.UTC().Format(time.RFC3339))
	}
	return b.String() + "\n"
}

func (e keyEntry) parse() (hash keyHash, key *apiKey, err error) {
	if e.Name == "" {
		return hash, nil, errors.New("it has no name")
	}
	decoded, err := hex.DecodeString(e.SHA256)
	if err != nil || len(decoded) != len(hash) {
		err = errors.New("sha256 is not 64 hexadecimal digits; set it to the SHA-256 of the key")
		return hash, nil, textfile.Explain(err, []byte(e.SHA256))
	}
	p := &Principal{Name: e.Name, ClientID: "key " + e.Name, expires: e.Expires}
	if p.permissions, err = e.permissions(); err != nil {
		return hash, nil, err
	}
	var requests *int
	if e.RequestsPerSecond != nil {
		n, isWhole := e.RequestsPerSecond.(int64)
		if !isWhole {
			return hash, nil, errors.New("requests_per_second must be a whole number of at least 1; to block the client, remove its key")
		}
		requests = new(int(n))
	}
	var bytes *string
	if e.BytesPerSecond != nil {
		bytes = new(fmt.Sprint(e.BytesPerSecond))
	}
	if p.rates, err = ParseRates(requests, bytes); err != nil {
		return hash, nil, err
	}
	p.backend = &backendRights{streams: p.Patterns(Delete)}
	return keyHash(decoded), &apiKey{principal: p, entry: e}, nil
}

func (e keyEntry) permissions() (list []permission, err error) {
	if e.Scopes != nil || e.Streams != nil || len(e.Grants) == 0 {
		granted, err := parsePermission(e.Scopes, e.Streams)
		if err != nil {
			return nil, err
		}
		list = append(list, granted)
	}
	for i, g := range e.Grants {
		granted, err := parsePermission(g.Scopes, g.Streams)
		if err != nil {
			return nil, fmt.Errorf("grant %d: %w", i+1, err)
		}
		list = append(list, granted)
	}
	return list, nil
}

// patterns returns the patterns of all grants.
func (e keyEntry) patterns() []string {
	all := slices.Clone(e.Streams)
	for _, g := range e.Grants {
		all = append(all, g.Streams...)
	}
	return all
}

// CheckPermissions returns an error unless a key or a token can have these scopes and patterns.
func CheckPermissions(scopes, streams []string) error {
	_, err := parsePermission(scopes, streams)
	return err
}

func parsePermission(scopes, streams []string) (p permission, err error) {
	if p.actions, err = parseScopes(scopes); err != nil {
		return p, err
	}
	if len(streams) == 0 {
		return p, errors.New(`streams has no pattern; use ["**"] for all streams`)
	}
	if p.streams, err = parsePatterns(streams); err == nil && p.pretendsToLimitAdmin() {
		err = errors.New(`no pattern can limit the scope admin, which includes a backup of all streams; ` +
			`list the other scopes instead, or use the pattern "**"`)
	}
	return p, err
}

func tomlArray(texts []string) string {
	quoted := make([]string, len(texts))
	for i, text := range texts {
		quoted[i] = strconv.Quote(text)
	}
	return "[" + strings.Join(quoted, ", ") + "]"
}
