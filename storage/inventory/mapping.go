package inventory

import (
	"runtime/debug"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// mapping is the content of the file in the page cache of the kernel. A copy to it outlasts a kill as a write does, but
// needs no system call. With a fast disk, such a call would take a twentieth of the time of an append.
type mapping []byte

// mapFile returns nil if the file system has no mappings.
func mapFile(f vfs.File) mapping {
	if f.Fd() == vfs.InvalidFd {
		return nil
	}
	m, _ := syscall.Mmap(int(f.Fd()), 0, contentLen, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
	return m
}

// store reports whether it has copied b. A full disk or a truncated file causes a memory fault, which must not end the node.
func (m mapping) store(b []byte) (ok bool) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() { _ = recover() }()
	return copy(m, b) == len(b)
}

func (m mapping) close() error {
	if m == nil {
		return nil
	}
	return syscall.Munmap(m)
}
