package cli

import (
	"slices"
	"testing"
)

func TestLargestKeepsFewRowsAndTheOrderOfTies(t *testing.T) {
	top := largest[uint64]{n: 3, size: func(row uint64) uint64 { return row % 1000 }}
	for row := range uint64(2500) {
		top.add(row)
		if len(top.rows) > 6 {
			t.Fatalf("got %d rows in memory, want at most 6", len(top.rows))
		}
	}
	if got, want := top.sorted(), []uint64{999, 1999, 998}; !slices.Equal(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}
