package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"

	"mainstem/internal/durable"
)

// ErrInUse means that another process has locked the data directory.
var ErrInUse = errors.New("in use by another mainstem")

// LockDir locks a data directory for this process, and creates it if it is missing. Close releases
// the lock. The end of the process releases it too. If a version before 0.1.0 has created the
// directory, LockDir changes nothing, and the error wraps durable.ErrOlderFormat.
func LockDir(dir Dir) (io.Closer, error) {
	if err := checkVersion(dir); err != nil {
		return nil, err
	}
	if err := durable.MakeDir(vfs.Default, string(dir)); err != nil {
		return nil, fmt.Errorf("create data directory: %w", err)
	}
	f, err := openLocked(dir, os.O_CREATE|os.O_RDWR, unix.LOCK_EX)
	if err != nil {
		return nil, err
	}
	// The process ID is only information for people, so errors do not matter.
	if err := f.Truncate(0); err == nil {
		_, _ = fmt.Fprintf(f, "%d\n", os.Getpid())
	}
	return f, nil
}

// LockDirToRead prevents that a node starts in a data directory while this process reads it. It
// does not create a lock file if there is none. The errors are those of LockDir.
func LockDirToRead(dir Dir) (io.Closer, error) {
	if err := checkVersion(dir); err != nil {
		return nil, err
	}
	f, err := openLocked(dir, os.O_RDONLY, unix.LOCK_SH)
	if errors.Is(err, os.ErrNotExist) {
		return io.NopCloser(nil), nil
	}
	if err != nil {
		return nil, err
	}
	return f, nil
}

// checkVersion returns an error if the directory has an older or a newer format. The caller
// detects all other problems when it reads the data.
func checkVersion(dir Dir) error {
	if _, _, err := ReadIdentity(vfs.Default, dir); errors.Is(err, durable.ErrOlderFormat) {
		return fmt.Errorf("%s was %w", dir, durable.ErrOlderFormat)
	} else if errors.Is(err, durable.ErrNewerFormat) {
		return err
	}
	return nil
}

func openLocked(dir Dir, flag, how int) (*os.File, error) {
	f, err := os.OpenFile(dir.lock(), flag, 0o600)
	if err != nil {
		return nil, fmt.Errorf("lock data directory: %w", err)
	}
	switch err := unix.Flock(int(f.Fd()), how|unix.LOCK_NB); {
	case errors.Is(err, unix.EWOULDBLOCK):
		return nil, errors.Join(inUseError(dir, f), f.Close())
	case err != nil:
		return nil, errors.Join(fmt.Errorf("lock data directory %s: %w", dir, err), f.Close())
	}
	return f, nil
}

func inUseError(dir Dir, f *os.File) error {
	var b [32]byte
	n, _ := f.ReadAt(b[:], 0)
	pid := cmp.Or(strings.TrimSpace(string(b[:n])), "unknown")
	return fmt.Errorf("the data directory %s is %w (process %s); stop it, or use another --data-dir", dir, ErrInUse, pid)
}
