package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"regexp"
	"slices"

	"mainstem/storage/objectstore/coldstorage"
)

const (
	manifestName     = "manifest.json"
	manifestBytesMax = 256 << 20
)

// ErrDamaged is wrapped by errors about a backup that is not what was written. They name the
// object.
var ErrDamaged = errors.New("the backup is damaged")

func damaged(object, format string, args ...any) error {
	return fmt.Errorf("%w: %s: %s", ErrDamaged, object, fmt.Sprintf(format, args...))
}

// Manifest describes a backup and lists its objects.
type Manifest struct {
	ID string `json:"id"`
	Header
	Base    *Base    `json:"base,omitempty"` // nil for a full backup
	Totals  Totals   `json:"totals"`
	Objects []Object `json:"objects"`
}

// Base identifies the backup that has the older records of an incremental backup.
type Base struct {
	ID     string `json:"id"`
	SHA256 string `json:"sha256"` // of its manifest
}

// Object describes an object with pairs, sorted by key and compressed with zstd.
type Object struct {
	Name   string `json:"name"`
	Kind   Kind   `json:"kind"`
	Bytes  int64  `json:"bytes"` // after compression
	SHA256 string `json:"sha256"`
	Pairs  uint64 `json:"pairs"`
	First  []byte `json:"first"` // key
	Last   []byte `json:"last"`  // key
}

// Kind says which pairs an object contains.
type Kind string

// The package comment describes the kinds.
const (
	Records Kind = "records"
	State   Kind = "state"
	Ranges  Kind = "ranges"
)

// Bytes returns the size of all objects of the backup.
func (m Manifest) Bytes() (n int64) {
	for _, o := range m.Objects {
		n += o.Bytes
	}
	return n
}

// objectsOf returns the objects of one kind.
func (m Manifest) objectsOf(kind Kind) []Object {
	return slices.DeleteFunc(slices.Clone(m.Objects), func(o Object) bool { return o.Kind != kind })
}

// newID returns an ID for a backup. IDs sort by the time at which the backups were taken.
func newID(h Header) string {
	return fmt.Sprintf("%s-%020d", h.TakenAt.UTC().Format("20060102T150405Z"), h.Index)
}

var (
	validID     = regexp.MustCompile(`^[0-9]{8}T[0-9]{6}Z-[0-9]{20}$`)
	validObject = regexp.MustCompile(`^(records|state|ranges|held)-[0-9]{6,9}$`)
)

func (m Manifest) validate(id string) error {
	name := objectPath(id, manifestName)
	if m.ID != id || m.Index == 0 || m.ClusterID == "" {
		return damaged(name, "it has ID %q, index %d and cluster %q", m.ID, m.Index, m.ClusterID)
	}
	for _, o := range m.Objects {
		if !validObject.MatchString(o.Name) {
			return damaged(name, "it lists an object with the invalid name %q", o.Name)
		}
	}
	return nil
}

// encode returns a line of JSON and a line with the checksum of the first one.
func (m Manifest) encode() ([]byte, error) {
	b, err := json.Marshal(m)
	if err != nil {
		return nil, fmt.Errorf("encode manifest: %w", err)
	}
	b = append(b, '\n')
	return fmt.Appendf(b, "sha256 %s\n", digest(b)), nil
}

// readManifest reads the manifest of a backup. sum is the checksum of the whole object. If the
// manifest is missing, the error wraps fs.ErrNotExist.
func readManifest(ctx context.Context, store Store, id string) (m Manifest, sum string, err error) {
	name := objectPath(id, manifestName)
	r, err := store.Get(ctx, name)
	if errors.Is(err, fs.ErrNotExist) { // It names the object.
		return m, "", fmt.Errorf("read manifest: %w", err)
	} else if err != nil {
		return m, "", fmt.Errorf("read manifest %s: %w", name, err)
	}
	content, err := io.ReadAll(io.LimitReader(r, manifestBytesMax+1))
	if err := errors.Join(err, r.Close()); err != nil {
		return m, "", fmt.Errorf("read manifest %s: %w", name, err)
	}
	end := bytes.IndexByte(content, '\n') + 1
	if end == 0 || len(content) > manifestBytesMax {
		return m, "", damaged(name, "it is truncated or not a manifest")
	}
	if want := fmt.Sprintf("sha256 %s\n", digest(content[:end])); string(content[end:]) != want {
		return m, "", damaged(name, "wrong checksum")
	}
	var h Header // the other fields can have other types in another format
	if err := json.Unmarshal(content[:end], &h); err != nil {
		return m, "", damaged(name, "%v", err)
	}
	if t, ok := store.(Translator); ok && h.Format == 0 {
		if m, err = t.Manifest(content[:end]); err != nil {
			return m, "", damaged(name, "%v", err)
		}
		return m, digest(content), m.validate(id)
	}
	if err := h.checkFormat(); err != nil {
		return m, "", fmt.Errorf("%s: %w", name, err)
	}
	if err := json.Unmarshal(content[:end], &m); err != nil {
		return m, "", damaged(name, "%v", err)
	}
	return m, digest(content), m.validate(id)
}

// isUnreadable reports whether an error of readManifest concerns only this manifest, which exists.
func isUnreadable(err error) bool {
	return errors.Is(err, ErrDamaged) || errors.Is(err, errFormat) || errors.Is(err, coldstorage.ErrUnreadable)
}

// objectPath returns the name of an object in the store.
func objectPath(id, name string) string { return id + "/" + name }

func digest(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}
