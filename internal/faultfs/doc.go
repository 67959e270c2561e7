// Package faultfs provides file systems for tests: they inject errors, or record what a power cut
// would leave on the disk, also after a failed fsync.
package faultfs
