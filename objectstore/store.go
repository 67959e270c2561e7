package objectstore

import (
	"context"
	"io"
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
