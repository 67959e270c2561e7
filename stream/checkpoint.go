package stream

import "slices"

// Limits of checkpoints. A change of these values requires a new feature level.
const (
	checkpointsMax         = 16
	checkpointNameBytesMax = 64
	checkpointFixedBytes   = 8 // see Usage
)

// tagCheckpoint begins the optional field Create.Checkpoint.
const tagCheckpoint = 1

// Checkpoint is a name for the start of an append.
type Checkpoint struct {
	Name string
	Pos  uint64
}

// Checkpoints lists the checkpoints of a stream in the order of their positions.
type Checkpoints []Checkpoint

// CheckCheckpointName returns a *Rejection unless name is valid. A valid name needs no escapes in a
// URL or a header.
func CheckCheckpointName(name string) error {
	if isCheckpointName(name) {
		return nil
	}
	return malformed("the name of the checkpoint", "is invalid",
		"use 1 to 64 letters, digits, dots, hyphens or underscores, for example last-answer")
}

func isCheckpointName[S ~string | ~[]byte](name S) bool {
	for i := range len(name) {
		c := name[i]
		if isLetter := 'a' <= c|0x20 && c|0x20 <= 'z'; !isLetter && (c < '0' || c > '9') && c != '.' && c != '-' && c != '_' {
			return false
		}
	}
	return len(name) > 0 && len(name) <= checkpointNameBytesMax
}

// Find returns the position of a checkpoint.
func (list Checkpoints) Find(name string) (pos uint64, ok bool) {
	for _, c := range list {
		if c.Name == name {
			return c.Pos, true
		}
	}
	return 0, false
}

// before returns a copy of the checkpoints whose appends begin before pos.
func (list Checkpoints) before(pos uint64) (kept Checkpoints) {
	for _, c := range list {
		if c.Pos < pos {
			kept = append(kept, c)
		}
	}
	return kept
}

// setCheckpoint moves a checkpoint to pos, where the data of a request begins. It does nothing without a name.
func (s *State) setCheckpoint(name string, pos uint64, body Payload) *Rejection {
	switch {
	case name == "":
		return nil
	case body.Empty():
		return checkpointWithoutData()
	}
	others := slices.DeleteFunc(slices.Clone(s.Checkpoints), func(c Checkpoint) bool { return c.Name == name })
	if len(others) >= checkpointsMax {
		return &Rejection{Code: TooManyCheckpoints}
	}
	s.Checkpoints = append(others, Checkpoint{name, pos})
	return nil
}

func checkpointWithoutData() *Rejection {
	return malformed("Stream-Checkpoint", "names the start of an append", "send it with at least one message")
}
