//go:build !linux

package deploy

import "syscall"

// ownNetwork is never called, because startControlPlane skips the test without a network namespace.
func ownNetwork() *syscall.SysProcAttr { panic("network namespaces need Linux") }
