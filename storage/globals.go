package storage

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"mainstem/stream"
)

// Globals are the values that exist once in a database. Each commit stores them in the same batch
// as its data. Therefore they always match the data.
type Globals struct {
	Applied       uint64      // index of the last applied log entry
	Term          uint64      // term of this entry
	Now           stream.Time // time of the last applied command
	LastAllocated uint64      // last assigned number of an incarnation, a session or a subscription
	Stored        uint64      // size of the data of all streams

	Census       Census              // the state that Usage includes
	Usage        stream.Usage        // number of streams, and size of all state
	ClockRepairs stream.ClockRepairs // steps back of Now; they are stored only after the census has started

	Numbering Numbering // of the streams from before stream.PositionsFeatureLevel

	// Level is the highest feature level of an applied entry. It is 0 below stream.StoredFeatureLevel.
	Level byte
}

const (
	// The first byte of the globals is the version of all keys and values in the database. Snapshots and backups contain
	// it too. From stream.StoredFeatureLevel on, it is Globals.Level. globalsVersion is the last one before.
	globalsVersion = 3
	// unnumberedVersion has no Numbering. A database keeps it until its first entry of
	// stream.PositionsFeatureLevel.
	unnumberedVersion = 2
	// uncountedVersion has no Census, Usage and ClockRepairs. A database keeps this version until its census starts,
	// so that it remains equal to the replicas of older programs.
	uncountedVersion = 1

	globalsLen = 1 + 5*8
	// countedGlobalsLen adds Usage and the steps of ClockRepairs. Numbering and Census.next follow.
	countedGlobalsLen = globalsLen + 2*8 + (1+stream.EarlierClockRepairs)*2*8
)

func (g Globals) appendTo(b []byte) []byte {
	version := byte(uncountedVersion)
	if g.Census.isStarted {
		version = unnumberedVersion
	}
	if g.Numbering.IsStarted {
		version = max(globalsVersion, g.Level)
	}
	b = appendNumbers(append(b, version), g.Applied, g.Term, uint64(g.Now), g.LastAllocated, g.Stored)
	if g.Census.isStarted {
		b = appendNumbers(b, g.Usage.Count, g.Usage.Bytes, uint64(g.ClockRepairs.From), uint64(g.ClockRepairs.To))
		for _, s := range g.ClockRepairs.Earlier {
			b = appendNumbers(b, uint64(s.From), uint64(s.To))
		}
		if g.Numbering.IsStarted {
			b = g.Numbering.appendTo(b)
		}
		b = append(b, g.Census.next...)
	}
	return b
}

// replicated encodes the fields that are equal on all nodes that have applied the same commands.
// Applied and Term are not: entries without a command change them at different times.
func (g Globals) replicated() []byte {
	g.Applied, g.Term = 0, 0
	return g.appendTo(nil)
}

// GlobalsKey returns the key of the pair that CheckVersion examines.
func GlobalsKey() []byte { return []byte{prefixGlobals} }

// CheckVersion returns an error that wraps ErrNewerFormat if the value of GlobalsKey comes from a newer version.
func CheckVersion(globals []byte) error {
	if len(globals) > 0 && globals[0] > stream.FeatureLevel {
		return fmt.Errorf("the database has feature level %d and this version reads %d: %w; start the version "+
			"that wrote it, or upgrade this node", globals[0], stream.FeatureLevel, ErrNewerFormat)
	}
	return nil
}

// ParseGlobals decodes the value of GlobalsKey.
func ParseGlobals(value []byte) (Globals, error) { return parseGlobals(value) }

func parseGlobals(b []byte) (Globals, error) {
	if err := CheckVersion(b); err != nil {
		return Globals{}, err
	}
	isCounted := len(b) >= countedGlobalsLen && b[0] >= unnumberedVersion
	if !isCounted && (len(b) != globalsLen || b[0] != uncountedVersion) {
		return Globals{}, fmt.Errorf("%w: the globals have %d bytes", ErrCorrupt, len(b))
	}
	rest := b[1:]
	next := func() (n uint64) {
		n, rest = binary.BigEndian.Uint64(rest), rest[8:]
		return n
	}
	g := Globals{Applied: next(), Term: next(), Now: stream.Time(next()), LastAllocated: next(), Stored: next()}
	if !isCounted {
		return g, nil
	}
	g.Usage = stream.Usage{Count: next(), Bytes: next()}
	g.ClockRepairs = stream.ClockRepairs{From: stream.Time(next()), To: stream.Time(next())}
	for i := range g.ClockRepairs.Earlier {
		g.ClockRepairs.Earlier[i] = stream.ClockRepair{From: stream.Time(next()), To: stream.Time(next())}
	}
	if b[0] > unnumberedVersion {
		var err error
		if g.Numbering, rest, err = parseNumbering(rest); err != nil {
			return Globals{}, err
		}
	}
	if b[0] >= stream.StoredFeatureLevel {
		g.Level = b[0]
	}
	g.Census = Census{isStarted: true, next: string(rest)}
	return g, nil
}

// loadGlobals returns the zero Globals for an empty database.
func loadGlobals(r pebble.Reader) (Globals, error) {
	v, closer, err := r.Get([]byte{prefixGlobals})
	if errors.Is(err, pebble.ErrNotFound) {
		return Globals{}, nil
	}
	if err != nil {
		return Globals{}, err
	}
	defer closer.Close()
	return parseGlobals(v)
}

// flushLevel begins a flush after the level has risen. The older version then refuses the database when it opens it.
// Otherwise, it would start, vote and serve until it applies the entry.
func (in *instance) flushLevel() {
	_, _ = in.db.AsyncFlush() // After a failure, the entry still stops the older version.
}
