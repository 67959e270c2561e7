//go:build !linux

package unsent

import "syscall"

// Limit is a Control function for net.Dialer. It has an effect only on Linux.
func Limit(string, string, syscall.RawConn) error { return nil }
