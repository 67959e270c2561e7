package deploy

import "syscall"

// ownNetwork returns the attributes of a process with a new network namespace. It ends with the test process.
func ownNetwork() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
}
