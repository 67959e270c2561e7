//go:build race

package asyncconn

import "golang.org/x/sys/unix"

// write uses no raw system call, because the race detector would not see that it precedes the read of the peer.
func write(fd uintptr, b []byte) (int, error) { return unix.Write(int(fd), b) }
