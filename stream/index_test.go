package stream

import (
	"bytes"
	"maps"
	"reflect"
	"slices"
	"testing"
)

func TestBytesWithNumbersAndCheckpointsAreGolden(t *testing.T) {
	encoded := map[string][]byte{}
	check := func(name string, got, want any, err error) {
		t.Helper()
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%s: got %+v, %v; want %+v", name, got, err, want)
		}
	}
	body := Payload{Data: []byte("x")}
	for name, c := range map[string]Command{
		"append":   Append{Name: "a", ContentType: "text/plain", Body: body, IfMatch: &sampleOffset, Checkpoint: "c"},
		"create":   Create{Name: "a", ContentType: "text/plain", Body: body, Checkpoint: "c"},
		"continue": ContinueNumbering{},
	} {
		encoded[name] = AppendCommand(nil, c)
		got, err := DecodeCommand(encoded[name])
		check(name, got, c, err)
		check(name, checkCommand(encoded[name], BoundsFeatureLevel, nil) != nil, true, checkCommand(encoded[name], PositionsFeatureLevel, nil))
	}
	for name, s := range map[string]State{
		"state":      {Incarnation: 7, End: 9, NextIndex: IndexOf(300), Checkpoints: Checkpoints{{"a", 0}, {"b", 5}}},
		"unnumbered": {Incarnation: 7, Unnumbered: true},
	} {
		encoded[name] = AppendState(nil, &s)
		got, err := DecodeState(encoded[name])
		check(name, got, s, err)
	}
	results := []Result{{Outcome: Outcome{Next: sampleOffset, NextIndex: IndexOf(0), Closed: true}}, {Rejection: &Rejection{Code: Gone}}}
	encoded["results"] = AppendResults(nil, results)
	decoded, err := DecodeResults(encoded["results"])
	check("results", decoded, results, err)

	encoded["record"] = encodeRecord(StoredAppend{Data: []byte("1,{},"), Messages: []uint32{2, 3}, At: 1000, Index: IndexOf(300)})
	r, err := ParseRecord(0, encoded["record"])
	check("record", r.Index.Add(r.Messages()), IndexOf(302), err)
	encoded["archived"] = r.Archived()
	archived, err := ParseRecord(0, encoded["archived"])
	check("archived", archived.IsArchived() && bytes.Equal(archived.WithData(r.Data), encoded["record"]), true, err)
	golden(t, "numbers.golden", slices.Sorted(maps.Keys(encoded)), encoded)
}

func TestTheLeaderRejectsAnInvalidCheckpoint(t *testing.T) {
	for _, c := range []Command{Append{Name: "a", IfMatch: &sampleOffset, Checkpoint: "a b"}, Create{Name: "a", Checkpoint: "@"}} {
		if err := checkCommand(AppendCommand(nil, c), FeatureLevel, nil); err == nil {
			t.Errorf("%+v was accepted", c)
		}
	}
}
