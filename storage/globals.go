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

	Census Census        // the state that Usage includes
	Usage  stream.Usage  // number of streams, and size of all state
	Rewind stream.Rewind // steps back of Now; they are stored only after the census has started

	Numbering Numbering // of the streams from before stream.PositionsFeatureLevel
}

const (
	// globalsVersion is the version of the keys and values in the database. Increment it if the
	// meaning of a key or a value changes.
	globalsVersion = 3
	// unnumberedVersion has no Numbering. A database keeps it until its first entry of
	// stream.PositionsFeatureLevel.
	unnumberedVersion = 2
	// uncountedVersion has no Census, Usage and Rewind. A database keeps this version until its census starts,
	// so that it remains equal to the replicas of older programs.
	uncountedVersion = 1

	globalsLen        = 1 + 5*8
	rewindAt          = globalsLen + 2*8 // after Usage
	stepLen           = 2 * 8
	countedGlobalsLen = rewindAt + (1+stream.EarlierRewinds)*stepLen // without Numbering and Census.next, which follow
)

func (g Globals) appendTo(b []byte) []byte {
	version := byte(uncountedVersion)
	if g.Census.isStarted {
		version = unnumberedVersion
	}
	if g.Numbering.IsStarted {
		version = globalsVersion
	}
	b = appendNumbers(append(b, version), g.Applied, g.Term, uint64(g.Now), g.LastAllocated, g.Stored)
	if g.Census.isStarted {
		b = appendNumbers(appendUsage(b, g.Usage), uint64(g.Rewind.From), uint64(g.Rewind.To))
		for _, s := range g.Rewind.Earlier {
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

func parseGlobals(b []byte) (Globals, error) {
	if len(b) > 0 && b[0] > globalsVersion {
		return Globals{}, fmt.Errorf("the database has version %d and this version reads %d: %w; start the version "+
			"that wrote it, or upgrade this node", b[0], globalsVersion, ErrNewerFormat)
	}
	isCounted := len(b) >= countedGlobalsLen && b[0] >= unnumberedVersion
	if !isCounted && (len(b) != globalsLen || b[0] != uncountedVersion) {
		return Globals{}, fmt.Errorf("%w: the globals have %d bytes", ErrCorrupt, len(b))
	}
	g := Globals{
		Applied:       binary.BigEndian.Uint64(b[1:]),
		Term:          binary.BigEndian.Uint64(b[9:]),
		Now:           stream.Time(binary.BigEndian.Uint64(b[17:])),
		LastAllocated: binary.BigEndian.Uint64(b[25:]),
		Stored:        binary.BigEndian.Uint64(b[33:]),
	}
	if isCounted {
		rest := b[countedGlobalsLen:]
		if b[0] > unnumberedVersion {
			var err error
			if g.Numbering, rest, err = parseNumbering(rest); err != nil {
				return Globals{}, err
			}
		}
		g.Usage, g.Census = parseUsage(b[globalsLen:]), Census{isStarted: true, next: string(rest)}
		g.Rewind.From = stream.Time(binary.BigEndian.Uint64(b[rewindAt:]))
		g.Rewind.To = stream.Time(binary.BigEndian.Uint64(b[rewindAt+8:]))
		for i := range g.Rewind.Earlier {
			step := b[rewindAt+(1+i)*stepLen:]
			g.Rewind.Earlier[i] = stream.RewindStep{
				From: stream.Time(binary.BigEndian.Uint64(step)), To: stream.Time(binary.BigEndian.Uint64(step[8:]))}
		}
	}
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

// durableGlobals returns the globals that the database would have after a power cut.
func durableGlobals(db *pebble.DB) (g Globals, err error) {
	it, err := db.NewIter(&pebble.IterOptions{
		LowerBound:                []byte{prefixGlobals},
		UpperBound:                []byte{prefixGlobals + 1},
		OnlyReadGuaranteedDurable: true,
	})
	if err != nil {
		return Globals{}, err
	}
	err = eachPair(it, func(_, value []byte) (_ bool, err error) {
		g, err = parseGlobals(value)
		return false, err
	})
	return g, errors.Join(err, it.Close())
}
