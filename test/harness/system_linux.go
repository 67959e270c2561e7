package harness

import (
	"os"
	"syscall"
)

// OwnGroup returns the attributes of a process with its own process group. On Linux, the kernel kills the
// process when the test process ends.
func OwnGroup() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

func allocate(f *os.File, size int64) error { return syscall.Fallocate(int(f.Fd()), 0, 0, size) }
