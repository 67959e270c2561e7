package resources

import (
	"math"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

const (
	// filesReserve is the number of file descriptors for the database, the Raft log and other nodes. If
	// the limit of open files is lower than twice this number, they get half of the limit.
	filesReserve = 6 << 10
	// An operator can give connections all files except an eighth, within these bounds.
	filesKeptMin, filesKeptMax = 128, 1024
	// filesNeeded is the least that a node needs besides its client connections.
	filesNeeded = 48
	// connsDefault is the limit of connections if neither the limit of files nor the memory is known.
	connsDefault = 100_000
	// connBytes is the memory of a connection that serves a request, without the headers.
	connBytes = 32 << 10
	// connMemoryShare is the part of the memory that connections can use.
	connMemoryShare = 0.5
)

// Limits are the limits of a process. Zero means unknown.
type Limits struct{ Files, Memory uint64 }

// Available returns the limits of this process. Call it after LimitMemory.
func Available() Limits {
	l := Limits{Files: openFilesMax()}
	if limit := debug.SetMemoryLimit(-1); limit < math.MaxInt64 {
		l.Memory = uint64(limit)
	} else if total, err := memlimit.FromSystem(); err == nil {
		l.Memory = total
	}
	return l
}

// ConnectionsMax returns the number of client connections for which the file descriptors and the memory
// suffice if each connection sends headers of headerBytes.
func (l Limits) ConnectionsMax(headerBytes int64) int {
	conns := uint64(connsDefault)
	if l.Files > 0 {
		conns = l.Files - l.reservedFiles()
	}
	if l.Memory > 0 {
		conns = min(conns, uint64(connMemoryShare*float64(l.Memory))/uint64(connBytes+headerBytes))
	}
	return int(max(conns, 1))
}

// ConnectionsBeside lowers a limit of connections until it leaves files for a reserve of further ones, and for the node
// to work at all. This affects only a limit of open files below 224.
func (l Limits) ConnectionsBeside(limit, reserve int) int {
	if l.Files == 0 || l.Files > math.MaxInt32 {
		return limit
	}
	return max(min(limit, int(l.Files)-reserve-filesNeeded), 1)
}

// TablesMax returns the number of tables that the database can keep open beside the connections of ConnectionsMax.
func (l Limits) TablesMax() int { return int(l.reservedFiles() / 3 * 2) }

// SocketsMax returns the highest number of client connections with which a node can still open its files.
func (l Limits) SocketsMax() int {
	if l.Files == 0 || l.Files > math.MaxInt32 {
		return math.MaxInt32
	}
	return int(l.Files) - min(max(int(l.Files)/8, filesKeptMin), filesKeptMax)
}

// TablesBeside is TablesMax for any number of client connections.
func (l Limits) TablesBeside(sockets int) int {
	if l.Files == 0 || l.Files > math.MaxInt32 {
		return l.TablesMax()
	}
	return min(l.TablesMax(), max(int(l.Files)-sockets, 3)/3*2)
}

func (l Limits) reservedFiles() uint64 {
	if l.Files == 0 {
		return filesReserve
	}
	return min(l.Files/2, filesReserve)
}
