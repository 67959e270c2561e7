package auth

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"

	"mainstem/internal/filewatch"
)

// jwtKeys holds the keys that verify JWTs.
type jwtKeys struct {
	files      *filewatch.Watcher
	fromFile   atomic.Pointer[[]jwtKey]
	fetched    *fetchedKeys             // nil without a URL
	emptyFiles atomic.Pointer[[]string] // paths of the files that have lost their keys

	revision atomic.Uint64 // incremented after the keys have changed
}

func openJWTKeys(cfg JWTsConfig) (*jwtKeys, error) {
	if cfg.KeyPath == "" && cfg.JWKSPath == "" && cfg.JWKSURL == "" {
		return nil, errors.New("JWTs need keys; set a PEM file, a JWKS file or the URL of a JWKS")
	}
	s := &jwtKeys{}
	if cfg.JWKSURL != "" {
		s.fetched = newFetchedKeys(cfg, &s.revision)
	}
	var files []filewatch.File
	var parsers []func([]byte) ([]jwtKey, error)
	if cfg.KeyPath != "" {
		files = append(files, filewatch.File{Path: cfg.KeyPath, BytesMax: keySetBytesMax})
		parsers = append(parsers, parsePEM)
	}
	if cfg.JWKSPath != "" {
		files = append(files, filewatch.File{Path: cfg.JWKSPath, BytesMax: keySetBytesMax})
		parsers = append(parsers, parseJWKS)
	}
	var err error
	s.files, err = filewatch.Open(filewatch.Config{
		Files: files,
		Apply: func(content [][]byte) error {
			keys, empty := []jwtKey{}, []string{}
			for i, parse := range parsers {
				if isBlank(content[i]) && files[i].Path == cfg.KeyPath && s.fromFile.Load() != nil { // An empty JWKS is no JSON.
					return fmt.Errorf("%s: %w", files[i].Path, errBlankFile)
				}
				more, err := parse(content[i])
				if errors.Is(err, errNoKeys) && s.fromFile.Load() != nil { // At the start, it is a mistake.
					cfg.Log.Warn("changed file has no JWT keys; its previous keys are withdrawn", "file", files[i].Path)
					empty = append(empty, files[i].Path)
				} else if err != nil {
					return fmt.Errorf("%s: %w", files[i].Path, err)
				}
				keys = append(keys, more...)
			}
			s.fromFile.Store(&keys)
			s.emptyFiles.Store(&empty)
			s.revision.Add(1)
			return nil
		},
		Rejected: func(err error) {
			cfg.Log.Error("changed file with JWT keys is invalid; the previous keys stay valid", "err", err)
		},
	})
	return s, err
}

// run reloads the files when they change and fetches the JWKS periodically, until ctx ends.
func (s *jwtKeys) run(ctx context.Context) {
	var fetching sync.WaitGroup
	if s.fetched != nil {
		fetching.Go(func() { s.fetched.run(ctx) })
	}
	s.files.Run(ctx)
	fetching.Wait()
}

// find returns the key with this ID and algorithm that verifies a token. It tries the keys of the files
// first, and then those of the URL, for which it may wait for a fetch.
func (s *jwtKeys) find(
	ctx context.Context, id string, algorithm jose.SignatureAlgorithm, verifies func(key any) bool,
) (key any, err error) {
	keys := selectKeys(*s.fromFile.Load(), id, algorithm)
	i, isKnown := slices.IndexFunc(keys, verifies), len(keys) > 0
	if i < 0 && s.fetched != nil {
		if keys, err = s.fetched.find(ctx, id, algorithm); err != nil {
			return nil, err
		}
		i = slices.IndexFunc(keys, verifies)
	}
	switch {
	case i >= 0:
		return keys[i], nil
	case id != "" && !isKnown && len(keys) == 0:
		return nil, errKeyID
	}
	return nil, errSignature
}

// expires returns the time at which the fetched keys become invalid without a further fetch, or zero if none are fetched.
func (s *jwtKeys) expires() time.Time {
	if s.fetched == nil {
		return time.Time{}
	}
	return s.fetched.latest.Load().succeeded.Add(fetchedAgeMax)
}

// contains reports whether a key is still accepted. It does not wait for a fetch.
func (s *jwtKeys) contains(key any, algorithm jose.SignatureAlgorithm) bool {
	if containsKey(*s.fromFile.Load(), key, algorithm) {
		return true
	}
	return s.fetched != nil && containsKey(s.fetched.latest.Load().validKeys(s.fetched.now()), key, algorithm)
}

func containsKey(keys []jwtKey, key any, algorithm jose.SignatureAlgorithm) bool {
	return slices.ContainsFunc(selectKeys(keys, "", algorithm), func(k any) bool { return reflect.DeepEqual(k, key) })
}
