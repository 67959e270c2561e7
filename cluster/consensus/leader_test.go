package consensus

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
)

func TestOnlyADeliveredTransferIsRepeatedOnce(t *testing.T) {
	for name, c := range map[string]struct {
		receivers, want string
		succeedsAt      int // number of the attempt; 0 for none
	}{
		"the first attempt succeeds": {receivers: "ab", succeedsAt: 1, want: "a"},
		"the repetition succeeds":    {receivers: "ab", succeedsAt: 3, want: "aba"},
		"no attempt succeeds":        {receivers: "ab", want: "abab"},
		"one target is unreachable":  {receivers: "b", want: "abb"},
	} {
		synctest.Test(t, func(t *testing.T) {
			got := ""
			err := transferToAny(t.Context(), []Member{{ID: "a"}, {ID: "b"}}, func(m Member) (bool, error) {
				got += m.ID
				if len(got) == c.succeedsAt {
					return true, nil
				}
				return strings.Contains(c.receivers, m.ID), errors.New("timeout")
			})
			if got != c.want || (err == nil) != (c.succeedsAt > 0) {
				t.Fatalf("%s: tried %q with the result %v, want %q", name, got, err, c.want)
			}
		})
	}
}
