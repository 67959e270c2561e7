package durable

import (
	"errors"
	"fmt"
	"os"
	"syscall"
)

// ErrGone is wrapped by errors about a file that has lost its name while the process uses it.
var ErrGone = errors.New("was removed or replaced while the node was running")

// Watched is an open file of the operating system. Its writes and fsyncs still succeed after it or one of its
// directories was removed, moved or replaced, but no start would find the data.
type Watched struct {
	path string
	id   fileID
}

// fileID distinguishes the files that exist at one time.
type fileID struct{ device, inode uint64 }

func idFromStat(path string) (fileID, error) {
	info, err := os.Stat(path)
	if err != nil {
		return fileID{}, err
	}
	s := info.Sys().(*syscall.Stat_t)
	return fileID{device: uint64(s.Dev), inode: s.Ino}, nil // The type of Dev differs between systems.
}

// Device returns the number of the file system that has a path, or false if the path cannot be examined.
func Device(path string) (device uint64, ok bool) {
	id, err := idFromStat(path)
	return id.device, err == nil
}

// Watch remembers which file has a path. The caller keeps the file open, so that no other one gets its number.
func Watch(path string) (Watched, error) {
	id, err := idOf(path)
	if err != nil {
		return Watched{}, &os.PathError{Op: "watch", Path: path, Err: err}
	}
	return Watched{path, id}, nil
}

// Check returns an error that wraps ErrGone if the path does not lead to the file any more.
func (w Watched) Check() error {
	id, err := idOf(w.path)
	if isGone(err) || err == nil && id != w.id {
		return fmt.Errorf("%s %w", w.path, ErrGone)
	}
	return nil
}

// CheckPresent is Watched.Check for a file that the process replaces itself, or does not keep open.
func CheckPresent(path string) error {
	if _, err := os.Stat(path); isGone(err) {
		return fmt.Errorf("%s %w", path, ErrGone)
	}
	return nil
}

// isGone is false for other errors, such as a missing permission, which do not show that data is lost.
func isGone(err error) bool {
	return errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) || errors.Is(err, syscall.ESTALE)
}

// Inode returns the number of a file within its file system, or 0 for a file in memory.
func Inode(info os.FileInfo) uint64 {
	if s, ok := info.Sys().(*syscall.Stat_t); ok {
		return s.Ino
	}
	return 0
}
