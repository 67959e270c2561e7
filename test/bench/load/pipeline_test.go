package main

import "testing"

func TestAPipelineDetectsGapsRepetitionsAndLosses(t *testing.T) {
	defer func(s, l int) { *streams, *life = s, l }(*streams, *life)
	*streams, *life = 2, 2
	var p pipeline
	for _, step := range []struct {
		number  int
		isValid bool
	}{{1, false}, {2, true}, {0, true}, {0, false}, {5, false}, {1, true}} { // Message 2 begins another stream.
		if err := p.handled.add(0, step.number); (err == nil) != step.isValid {
			t.Fatalf("%+v: got %v", step, err)
		}
	}
	for followed := range 3 {
		if err := p.compare([]writer{{sent: 3}, {}}); (err == nil) != (followed == 2) {
			t.Fatalf("with %d followed messages: got %v", followed, err)
		}
		_ = p.followed.add(0, min(followed, 1))
	}
	if p.compare([]writer{{sent: 3}, {sent: 1}}) == nil {
		t.Fatal("a lost message was not detected")
	}
}
