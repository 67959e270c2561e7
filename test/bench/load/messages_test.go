package main

import (
	"bytes"
	"testing"
	"time"
)

func TestTallyAcceptsOnlyTheAcknowledgedMessagesInOrder(t *testing.T) {
	of := func(numbers ...int) (data []byte) {
		for _, number := range numbers {
			data = append(append(data, message(0, number, time.Now())...), ',')
		}
		return data
	}
	for name, c := range map[string]struct {
		data []byte
		ok   bool
	}{
		"all":                    {of(0, 1, 2), true},
		"without the failed one": {of(0, 2), true},
		"lost":                   {of(0, 1), false},
		"duplicated":             {of(0, 2, 2), false},
		"reordered":              {of(2, 0), false},
		"damaged":                {bytes.Replace(of(0, 2), []byte("e"), []byte("E"), 1), false},
		"cut":                    {of(0, 2)[:400], false},
	} {
		read := newTally(1)
		read.add(c.data, func(time.Time) {})
		if err := read.compare([]writer{{sent: 3, failed: []int{1}}}, 1); (err == nil) != c.ok {
			t.Errorf("%s: got %v, want success: %v", name, err, c.ok)
		}
	}
}

func TestTallyAcceptsOnlyWhatRetentionLeaves(t *testing.T) {
	set(t, retainBytes, 3**size)
	for _, c := range []struct {
		numbers []int
		ok      bool
	}{{[]int{7, 8, 9}, true}, {[]int{9}, false}, {[]int{6, 7, 8}, false}, {[]int{6, 8, 9}, false}, {[]int{4, 5, 6, 7, 8, 9}, false}} {
		read := tally{numbers: [][]int{c.numbers}}
		if err := read.compare([]writer{{sent: 10}}, 1); (err == nil) != c.ok {
			t.Errorf("%v: got %v, want success: %v", c.numbers, err, c.ok)
		}
	}
}
