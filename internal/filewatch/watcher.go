package filewatch

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"mainstem/internal/tasks"
	"mainstem/internal/textfile"
)

const (
	defaultInterval = time.Second
	defaultBytesMax = 1 << 20
	// Changed files are read again after settleTime, up to settleReadsMax times.
	settleTime     = 50 * time.Millisecond
	settleReadsMax = 5
)

// File is one of the files that belong together, for example a certificate and its key.
type File struct {
	Name     string // prefix for errors, for example the name of the setting; may be ""
	Path     string
	BytesMax int64 // 1 MiB
	Raw      bool  // Apply receives the bytes of the file, and not the result of textfile.Decode.
}

// Config configures a Watcher.
type Config struct {
	Files []File
	// Apply puts the content of the files into use. The slices have the order of Files, and Apply may keep
	// them. If Apply returns an error, it must have changed nothing.
	Apply func(content [][]byte) error
	// Applied is called after a change was applied. It may be nil.
	Applied func()
	// Rejected is called when changed files cannot be read or applied. It is called once per error, not
	// once per interval. It may be nil.
	Rejected func(error)
	Interval time.Duration // 1 s
}

// Watcher compares the content of files, not their modification times. Secrets that are mounted as
// symbolic links can change without a new modification time.
type Watcher struct {
	cfg     Config
	applied [sha256.Size]byte // digest of the content in use; only Run changes it
	problem atomic.Pointer[error]
}

// ReadError means that the files could not be read. Apply was not called.
type ReadError struct{ err error }

func (e *ReadError) Error() string { return e.err.Error() }
func (e *ReadError) Unwrap() error { return e.err }

// Open reads the files and calls Apply.
func Open(cfg Config) (*Watcher, error) {
	cfg.Interval = cmp.Or(cfg.Interval, defaultInterval)
	w := &Watcher{cfg: cfg}
	content, digest, err := w.read()
	if err != nil {
		return nil, err
	}
	if err := cfg.Apply(content); err != nil {
		return nil, err
	}
	w.applied = digest
	return w, nil
}

// Run checks the files at each interval until ctx ends.
func (w *Watcher) Run(ctx context.Context) {
	if len(w.cfg.Files) == 0 {
		<-ctx.Done()
		return
	}
	var last rejection
	for {
		select {
		case <-ctx.Done():
			return
		case <-tasks.NextTick(w.cfg.Interval):
		}
		w.check(ctx, &last)
	}
}

// Problem returns why the present content of the files is not in use, or nil. A nil Watcher has no problem.
func (w *Watcher) Problem() error {
	if w == nil {
		return nil
	}
	return *cmp.Or(w.problem.Load(), new(error))
}

// rejection is the last reported error and the digest of the rejected content. Rejected content is not
// applied again until it changes.
type rejection struct {
	reason string
	digest [sha256.Size]byte
}

func (w *Watcher) check(ctx context.Context, last *rejection) {
	content, digest, err := w.readSettled(ctx, last.digest)
	switch {
	case ctx.Err() != nil:
		return
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		return // This says nothing about the files.
	case err != nil:
		digest = [sha256.Size]byte{}
	case digest == w.applied:
		*last = rejection{}
		w.problem.Store(nil)
		return
	case last.reason != "" && digest == last.digest:
		return
	default:
		err = w.cfg.Apply(content)
	}
	w.problem.Store(&err)
	if err == nil {
		w.applied, *last = digest, rejection{}
		if w.cfg.Applied != nil {
			w.cfg.Applied()
		}
		return
	}
	if err.Error() != last.reason && w.cfg.Rejected != nil {
		w.cfg.Rejected(err)
	}
	*last = rejection{err.Error(), digest}
}

// readSettled reads changed files until two reads agree, because the first half of a file that is being rewritten
// can be valid. It gives up on files that keep changing, so that their changes still take effect.
func (w *Watcher) readSettled(ctx context.Context, previous [sha256.Size]byte) (content [][]byte, digest [sha256.Size]byte, err error) {
	content, digest, err = w.read()
	for range settleReadsMax {
		if err != nil || digest == w.applied || digest == previous {
			break
		}
		if err := tasks.Sleep(ctx, settleTime); err != nil {
			return nil, digest, err
		}
		previous = digest
		content, digest, err = w.read()
	}
	return content, digest, err
}

// read returns the content of all files and a digest of it. The digest detects changes without a second
// copy of secrets in memory.
func (w *Watcher) read() (content [][]byte, digest [sha256.Size]byte, err error) {
	hash := sha256.New()
	var errs []error
	for _, file := range w.cfg.Files {
		b, err := file.read()
		if err != nil {
			errs = append(errs, err)
		}
		content = append(content, b)
		hash.Write(binary.BigEndian.AppendUint64(nil, uint64(len(b))))
		hash.Write(b)
	}
	if len(errs) > 0 {
		return nil, digest, &ReadError{errors.Join(errs...)}
	}
	return content, [sha256.Size]byte(hash.Sum(nil)), nil
}

func (f File) read() (content []byte, err error) {
	limit := cmp.Or(f.BytesMax, defaultBytesMax)
	defer func() {
		if err != nil && f.Name != "" {
			err = fmt.Errorf("%s: %w", f.Name, err)
		}
	}()
	file, err := os.Open(f.Path)
	if err != nil {
		return nil, err
	}
	defer file.Close() // only read
	content, err = io.ReadAll(io.LimitReader(file, limit+1))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", f.Path, err)
	}
	if int64(len(content)) > limit {
		return nil, fmt.Errorf("%s is larger than the limit of %d bytes", f.Path, limit)
	}
	if f.Raw {
		return content, nil
	}
	return textfile.Decode(content), nil
}
