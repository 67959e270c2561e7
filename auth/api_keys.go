package auth

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"regexp"
	"sync/atomic"
	"time"

	"github.com/pelletier/go-toml/v2"

	"mainstem/internal/filewatch"
	"mainstem/internal/textfile"
)

const (
	keyFileBytesMax = 4 << 20
	// apiKeyPrefix is the beginning of all API keys, so that secret scanners can find leaked ones.
	apiKeyPrefix = "ms_"
	// formerTime is the time after which the holder of a removed key is a stranger.
	formerTime = time.Hour
)

// APIKeysConfig configures APIKeys.
type APIKeysConfig struct {
	Path string           // TOML file, see docs/guides/authentication.md
	Now  func() time.Time // time.Now if nil
	Log  *slog.Logger     // nothing is logged if nil
	// Key is a further key with all rights on all streams, but without administrative rights. With it, Path can be "".
	Key string
}

// APIKeys verifies the API keys of a file, which is reloaded when it changes. The file contains the
// SHA-256 of each key. API keys are long and random, so the hash needs no salt.
type APIKeys struct {
	cfg      APIKeysConfig
	keys     atomic.Pointer[map[keyHash]*apiKey]
	revision atomic.Uint64      // incremented after keys has changed
	file     *filewatch.Watcher // nil without a file

	removed       atomic.Pointer[map[keyHash]removal]
	isEmptied     atomic.Bool               // a change has removed the last key of the file
	expiredUsedAt atomic.Pointer[time.Time] // latest apiKey.refusedAt
}

type keyHash = [sha256.Size]byte

type apiKey struct {
	principal    *Principal
	entry        keyEntry
	refusedAt    atomic.Pointer[time.Time] // last use after its expiry
	refusedSince atomic.Pointer[time.Time] // first of the recent uses; set before refusedAt
}

// removal is a key that the file has had before.
type removal struct {
	cause *FormerKeyError
	at    time.Time
}

// keyFile is the content of the file.
type keyFile struct {
	Key []keyEntry `toml:"key"`
}

// OpenAPIKeys loads the file. It returns an error if an entry is invalid.
func OpenAPIKeys(cfg APIKeysConfig) (*APIKeys, error) {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	k := &APIKeys{cfg: cfg}
	k.keys.Store(&map[keyHash]*apiKey{})
	k.removed.Store(&map[keyHash]removal{})
	if cfg.Path == "" && cfg.Key != "" {
		return k, k.load(nil)
	}
	var err error
	k.file, err = filewatch.Open(filewatch.Config{
		Files:   []filewatch.File{{Path: cfg.Path, BytesMax: keyFileBytesMax}},
		Apply:   func(content [][]byte) error { return withoutKeys(k.load(content[0])) },
		Applied: func() { cfg.Log.Info("API keys reloaded", "keys", len(*k.keys.Load())) },
		Rejected: func(err error) {
			cfg.Log.Error("changed API key file is invalid; the previous keys stay valid", "err", err)
		},
	})
	return k, err
}

// errBlankFile rejects a changed key file. A file is empty for a moment while a program rewrites it in place, and
// workers stop for good after one 401.
var errBlankFile = errors.New(`the file is empty; to revoke all keys, leave a comment such as "# no keys" in it`)

func isBlank(content []byte) bool { return len(bytes.TrimSpace(content)) == 0 }

// keyInText matches an API key, or a long part of its beginning.
var keyInText = regexp.MustCompile(apiKeyPrefix + `[A-Z2-7]{16,}`)

// withoutKeys hides a key that was pasted into the file, because the status and the log show the error.
func withoutKeys(err error) error {
	if err == nil || !keyInText.MatchString(err.Error()) {
		return err
	}
	return errors.New(keyInText.ReplaceAllString(err.Error(), "(an API key)"))
}

// load replaces all keys by those in the content of a file. If an entry is invalid, no key changes.
func (k *APIKeys) load(content []byte) error {
	if isBlank(content) && k.revision.Load() > 0 {
		return fmt.Errorf("%s: %w", k.cfg.Path, errBlankFile)
	}
	file, err := k.decode(content)
	if err != nil {
		return err
	}
	if k.cfg.Key != "" {
		sum := sha256.Sum256([]byte(k.cfg.Key))
		file.Key = append(file.Key, keyEntry{Name: "auth.api_key", SHA256: hex.EncodeToString(sum[:]),
			Scopes: []string{"read", "append", "create", "delete", "subscribe"}, Streams: []string{"**"}})
	}
	previous, keys := *k.keys.Load(), map[keyHash]*apiKey{}
	for i, entry := range file.Key {
		hash, key, err := entry.parse()
		if err != nil {
			return fmt.Errorf("%s: key %d (%s): %w", k.cfg.Path, i+1, entry.Name, err)
		}
		if _, exists := keys[hash]; exists {
			return fmt.Errorf("%s: key %d (%s) is a duplicate", k.cfg.Path, i+1, entry.Name)
		}
		if same := previous[hash]; same != nil && reflect.DeepEqual(same.entry, entry) {
			key = same // Principals of this key stay valid.
		} else {
			key.principal.keyValid = func() bool { return (*k.keys.Load())[hash] == key }
			k.warnAboutPatterns(entry)
		}
		keys[hash] = key
	}
	k.rememberRemoved(previous, keys)
	k.keys.Store(&keys)
	k.isEmptied.Store(len(keys) == 0 && (len(previous) > 0 || k.isEmptied.Load()))
	k.revision.Add(1)
	return nil
}

func (k *APIKeys) rememberRemoved(previous, keys map[keyHash]*apiKey) {
	removed := maps.Clone(*k.removed.Load())
	maps.DeleteFunc(removed, func(_ keyHash, r removal) bool { return time.Since(r.at) >= formerTime })
	for hash, key := range previous {
		if keys[hash] == nil {
			removed[hash] = removal{&FormerKeyError{key.principal, errRemoved}, time.Now()}
		}
	}
	k.removed.Store(&removed)
}

// removedKey returns nil unless a token was a valid key within formerTime. k can be nil.
func (k *APIKeys) removedKey(token string) *FormerKeyError {
	if k == nil {
		return nil
	}
	if r, ok := (*k.removed.Load())[sha256.Sum256([]byte(token))]; ok && time.Since(r.at) < formerTime {
		return r.cause
	}
	return nil
}

func (k *APIKeys) warnAboutPatterns(e keyEntry) {
	for _, pattern := range e.patterns() {
		if warning := PatternWarning(pattern); warning != "" {
			k.cfg.Log.Warn("API key has a doubtful pattern", "file", k.cfg.Path, "key", e.Name, "problem", warning)
		}
	}
}

func (k *APIKeys) decode(content []byte) (file keyFile, err error) {
	err = toml.NewDecoder(bytes.NewReader(content)).DisallowUnknownFields().Decode(&file)
	if err == nil {
		return file, nil
	}
	if unknown, ok := errors.AsType[*toml.StrictMissingError](err); ok { // first, because it wraps DecodeErrors
		row, _ := unknown.Errors[0].Position()
		return file, fmt.Errorf("%s:%d: field %v is unknown; %s", k.cfg.Path, row, unknown.Errors[0].Key(), keyFields)
	}
	return file, textfile.ExplainTOML(err, k.cfg.Path, content)
}

// verify looks up the hash of the token. The duration of the lookup reveals nothing about valid
// keys.
func (k *APIKeys) verify(token string) (*Principal, error) {
	key, ok := (*k.keys.Load())[sha256.Sum256([]byte(token))]
	switch {
	case !ok:
		return nil, errOtherKind
	case !key.principal.expires.IsZero() && !k.cfg.Now().Before(key.principal.expires):
		now := time.Now()
		if last := key.refusedAt.Load(); last == nil || now.Sub(*last) >= failureMemory {
			key.refusedSince.Store(&now)
		}
		key.refusedAt.Store(&now)
		k.expiredUsedAt.Store(&now)
		return nil, &FormerKeyError{key.principal, errExpired}
	}
	return key.principal, nil
}
