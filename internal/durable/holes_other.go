//go:build !linux

package durable

import (
	"errors"
	"os"
)

// PunchHole returns errors.ErrUnsupported.
func PunchHole(uintptr, int64, int64) error { return errors.ErrUnsupported }

// AllocatedBytes returns the size of a file.
func AllocatedBytes(info os.FileInfo) int64 { return info.Size() }
