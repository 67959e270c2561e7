package storage

import (
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/stream"
)

func TestCompactRecordsFreesReplacedValues(t *testing.T) {
	e, data, random := openTest(t, vfs.NewMem()), make([]byte, 10_000), rand.NewChaCha8([32]byte{})
	defer e.Close()
	full, replaced := e.NewBatch(), e.NewBatch()
	for incarnation := range uint64(100) {
		random.Read(data)
		full.PutRecord(incarnation, 0, data)
		replaced.ReplaceRecords(stream.Span{Incarnation: incarnation, To: 10_000}, []uint64{0}, [][]byte{{1}})
	}
	err := errors.Join(e.Commit(full, globalsAt(1)), e.Flush(), e.Commit(replaced, globalsAt(2)))
	var sizes [2]uint64
	for i := range sizes {
		_, failed := e.CompactRecords(t.Context(), func(size uint64) bool { sizes[i] = size; return true })
		err = errors.Join(err, failed)
	}
	if err != nil || sizes[1] >= sizes[0]/10 {
		t.Fatalf("got the sizes %v, %v", sizes, err)
	}
}
