//go:build !linux

package durable

func awaitWriteback(uintptr) {}

func unplacedBlocks(uintptr) []span { return nil }
