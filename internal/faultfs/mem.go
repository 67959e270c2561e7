package faultfs

import (
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Mem is a file system in memory that can be copied while a process uses it.
type Mem struct {
	lockedLink
	mem *vfs.MemFS
}

// NewMem returns an empty file system.
func NewMem() *Mem { return newMem(vfs.NewCrashableMem()) }

func newMem(mem *vfs.MemFS) *Mem { return &Mem{lockedLink{mem, new(sync.Mutex)}, mem} }

// Clone returns what a power cut would leave.
func (m *Mem) Clone(cfg vfs.CrashCloneCfg) *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	return newMem(m.mem.CrashClone(cfg))
}
