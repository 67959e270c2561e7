package storage

import (
	"math"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"mainstem/stream"
)

// searchAllTails calls fn for each stream with the result of searchTail. It uses no notes, but reads each block of records at
// most once, because it searches in the order of the incarnations. For each tailsMax streams, it reads all states twice.
// No state may change meanwhile.
func searchAllTails(db pebble.Reader, tailsMax int, fn func(stream.Name, *stream.State, Tail) error) error {
	var tails []Tail
	for from, isLast := uint64(0), false; !isLast; {
		p := plan[Tail]{from: from, to: math.MaxUint64, itemsMax: tailsMax, items: tails[:0]}
		err := eachStateIn(db, &p, func(_ stream.Name, s *stream.State) error {
			p.add(Tail{Incarnation: s.Incarnation, Start: s.FreedTo}) // Start passes FreedTo to the search.
			return nil
		})
		if err != nil {
			return err
		}
		p.sort()
		tails = p.items
		err = iterate(db, []byte{prefixData}, RecordsEnd(), func(it *pebble.Iterator) (err error) {
			for i := 0; err == nil && i < len(tails); i++ {
				tails[i], err = searchTail(it, &stream.State{Incarnation: tails[i].Incarnation, FreedTo: tails[i].Start})
			}
			return err
		})
		if err != nil {
			return err
		}
		err = eachStateIn(db, &p, func(name stream.Name, s *stream.State) error {
			i, _ := slices.BinarySearchFunc(tails, Tail{Incarnation: s.Incarnation}, byIncarnation)
			return fn(name, s, tails[i])
		})
		if err != nil {
			return err
		}
		from, isLast = p.to+1, p.to == math.MaxUint64
	}
	return nil
}

func eachStateIn(db pebble.Reader, p *plan[Tail], fn func(stream.Name, *stream.State) error) error {
	return iterate(db, []byte{prefixStream}, []byte{prefixStream + 1}, func(it *pebble.Iterator) error {
		return eachStoredState(it, func(name stream.Name, s *stream.State) (bool, error) {
			if !p.covers(s.Incarnation) {
				return true, nil
			}
			return true, fn(name, s)
		})
	})
}
