package stream

import "testing"

func TestARewindCreatesNoIDTable(t *testing.T) {
	s := &State{IDs: &IDTables{OpenFirst: IDRecord{Pos: 7, At: 9000}}}
	got := ClockRepairs{From: 9000, To: 5000}.AdjustState(s, 5000).IDs
	if want := (IDTables{OpenFirst: IDRecord{Pos: 7, At: 5000}}); *got != want {
		t.Fatalf("got %+v, want %+v", *got, want)
	}
}
