package subs

import (
	"fmt"
	"reflect"
	"strconv"
	"testing"

	"mainstem/stream"
)

// filled gives each field of v another value, so that a field without an encoding shows.
func filled[T any]() (v T) {
	next := 0
	var fill func(reflect.Value)
	fill = func(v reflect.Value) {
		switch next++; v.Kind() {
		case reflect.Struct:
			for i := range v.NumField() {
				if v.Type().Field(i).Name != "Base" { // Only reads use this part of an offset.
					fill(v.Field(i))
				}
			}
		case reflect.Slice:
			v.Set(reflect.MakeSlice(v.Type(), 2, 2))
			fill(v.Index(0))
		case reflect.String:
			v.SetString(strconv.Itoa(next))
		case reflect.Bool:
			v.SetBool(true)
		default:
			v.Set(reflect.ValueOf(next).Convert(v.Type()))
		}
	}
	fill(reflect.ValueOf(&v).Elem())
	return v
}

func TestBinaryFormsAreCompleteAndGolden(t *testing.T) {
	fetch, worker, result := filled[Fetch](), new(filled[Worker]()), Result{Outcome: filled[Outcome]()}
	o := &result.Outcome
	o.Generation, o.WakeID, o.Created, o.WakeStarted, o.More, o.Kid = 0, "", false, false, false, "" // of other commands
	if got := stream.RequiredFeatureLevel(Wrap(fetch)); got != stream.BinaryLeasesFeatureLevel {
		t.Errorf("a binary fetch requires level %d", got)
	}
	golden(t, "binary.golden", []string{
		checkBinary(t, Command(fetch), AppendCommand(nil, fetch), DecodeCommand),
		checkBinary(t, worker, AppendWorker(nil, worker), DecodeWorker),
		checkBinary(t, result, AppendResult(nil, fetch, result), DecodeResult),
	})
	rejected := Result{Rejection: ErrSuperseded}
	if got, err := DecodeResult(AppendResult(nil, fetch, rejected)); err != nil || !reflect.DeepEqual(got, rejected) {
		t.Errorf("got %+v, %v", got, err)
	}
}

func checkBinary[T any](t *testing.T, want T, b []byte, decode func([]byte) (T, error)) (line string) {
	t.Helper()
	if got, err := decode(b); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
	for n := range len(b) + 2 {
		if got, err := decode(append(b, 0)[:n]); err == nil && n != len(b) {
			t.Errorf("%d bytes instead of %d were decoded as %+v", n, len(b), got)
		}
	}
	return fmt.Sprintf("%x", b)
}

func TestEachFlagOfABinaryFormHasItsOwnBit(t *testing.T) {
	for bits := range 8 {
		c := Fetch{IsBinary: true, IsExclusive: bits&1 != 0, Stop: bits&2 != 0, HasYielded: bits&4 != 0}
		if got, err := DecodeCommand(AppendCommand(nil, c)); err != nil || !reflect.DeepEqual(got, c) {
			t.Errorf("got %+v, %v; want %+v", got, err, c)
		}
	}
}
