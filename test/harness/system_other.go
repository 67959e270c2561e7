//go:build !linux

package harness

import (
	"errors"
	"os"
	"syscall"
)

// OwnGroup returns the attributes of a process with its own process group.
func OwnGroup() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

func allocate(*os.File, int64) error { return errors.ErrUnsupported }
