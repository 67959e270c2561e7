//go:build !linux

package durable

func idOf(path string) (fileID, error) { return idFromStat(path) }
