package stream

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"
)

func TestEnvelopeHasTheHighestFeatureLevelOfItsCommands(t *testing.T) {
	e := NewEnvelope(nil)
	if got := EnvelopeFeatureLevel(e); got != OldestFeatureLevel {
		t.Fatalf("an empty envelope has level %d, want %d", got, OldestFeatureLevel)
	}
	names, commands := sampleCommands(t)
	for _, name := range names {
		c := commands[name]
		if l := RequiredFeatureLevel(c); l < OldestFeatureLevel || l > FeatureLevel {
			t.Fatalf("%s requires level %d, and this version supports %d to %d", name, l, OldestFeatureLevel, FeatureLevel)
		}
		before := EnvelopeFeatureLevel(e)
		e = AppendToEnvelope(e, c)
		if got, want := EnvelopeFeatureLevel(e), max(before, RequiredFeatureLevel(c)); got != want {
			t.Fatalf("with %s the envelope has level %d, want %d", name, got, want)
		}
	}
	RaiseFeatureLevel(e, 200)
	RaiseFeatureLevel(e, OldestFeatureLevel)
	if got := EnvelopeFeatureLevel(e); got != 200 {
		t.Fatalf("a raised envelope has level %d, want 200", got)
	}
}

func TestNewerFormatsAreRejectedWithAnExplanation(t *testing.T) {
	state := AppendState(nil, &State{Incarnation: 1})
	record := AppendRecordHeader(nil, []StoredAppend{{}})
	for name, decode := range map[string]func() error{
		"state": func() error {
			state[0] = stateVersion + 1
			_, err := DecodeState(state)
			return err
		},
		"record": func() error {
			record[0] = numberedArchivedRecordVersion + 1
			_, err := ParseRecord(0, record)
			return err
		},
		"envelope": func() error {
			e := NewEnvelope(nil)
			RaiseFeatureLevel(e, FeatureLevel+1)
			_, _, err := ParseHeader(e)
			return err
		},
		"command": func() error {
			_, err := DecodeCommand([]byte{200, 1, 'a'})
			return err
		},
	} {
		err := decode()
		if err == nil || !strings.Contains(err.Error(), "start the version that wrote it, or upgrade this node") {
			t.Errorf("%s of a newer version: got %v, want an explanation", name, err)
		}
	}
	if _, err := ParseRecord(0, nil); !errors.Is(err, errTruncated) {
		t.Errorf("an empty record: got %v, want errTruncated", err)
	}
}

func TestWithoutCommandsAboveKeepsSupportedCommands(t *testing.T) {
	e := NewEnvelope(nil)
	commands := []Command{Touch{Name: "a"}, Delete{Name: "b"}}
	for _, c := range commands {
		e = AppendToEnvelope(e, c)
	}
	newer := append([]byte{0, 0, 0, 3}, 200, 1, 'a') // a command of a newer version
	at := len(e)
	e = append(e, newer...)
	e = AppendToEnvelope(e, commands[1])
	RaiseFeatureLevel(e, FeatureLevel+1)
	rest, positions := WithoutCommandsAbove(e, OldestFeatureLevel)
	if want := []int{0, 1, -1, 2}; !slices.Equal(positions, want) || EnvelopeFeatureLevel(rest) != OldestFeatureLevel {
		t.Fatalf("got positions %v and level %d, want %v and %d", positions, EnvelopeFeatureLevel(rest), want, OldestFeatureLevel)
	}
	if len(rest) != len(e)-len(newer) || !bytes.Equal(rest[1:at], e[1:at]) || EnvelopeFeatureLevel(e) != FeatureLevel+1 {
		t.Fatalf("%x became %x", e, rest)
	}
	if _, positions := WithoutCommandsAbove(e, OldestFeatureLevel-1); slices.Max(positions) != -1 {
		t.Fatalf("below the oldest level: positions %v", positions)
	}
}
