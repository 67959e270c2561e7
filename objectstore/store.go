package objectstore

import (
	"context"
	"fmt"
	"io"
	"io/fs"
)

// Store stores objects by name. It implements backup.Store, which documents the first three
// methods.
type Store interface {
	Put(ctx context.Context, name string, content []byte) error
	Get(ctx context.Context, name string) (io.ReadCloser, error)
	List(ctx context.Context) (ids []string, err error)
	// Close releases the store. If success is false, a tar archive that is being written is
	// discarded.
	Close(success bool) error
}

// Bucket is a Store whose objects can be read in parts and deleted. It implements tier.Store, which
// documents the methods.
type Bucket interface {
	Store
	ReadAt(ctx context.Context, name string, into []byte, offset int64) error
	Delete(ctx context.Context, name string) error
	Walk(ctx context.Context, dir string, visit func(name string) error) error
}

var errTooShort = fmt.Errorf("the object is too short: %w", fs.ErrNotExist)

// fill reads len(into) bytes and closes the body. length is its Content-Length, or negative.
func fill(into []byte, body io.ReadCloser, length int64) error {
	defer body.Close()
	if length >= 0 && length < int64(len(into)) {
		return errTooShort
	}
	_, err := io.ReadFull(body, into)
	return err
}
