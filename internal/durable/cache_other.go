//go:build !linux

package durable

import "github.com/cockroachdb/pebble/v2/vfs"

func awaitWriteback(vfs.File) {}

func dropCache(vfs.File, int64, int64) {}
