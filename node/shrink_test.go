package node

import "testing"

func TestNodeShrinksOnlyWhenIdleAndWorthIt(t *testing.T) {
	const mib = 1 << 20
	for name, tc := range map[string]struct {
		earlier, now storedBytes
		shrunk       uint64
		want         bool
	}{
		"idle":           {storedBytes{8 * mib, 3 * mib}, storedBytes{8 * mib, 3 * mib}, 2 * mib, true},
		"appends":        {storedBytes{0, mib}, storedBytes{1, mib}, 0, false},
		"steady runs":    {storedBytes{0, mib}, storedBytes{0, 2 * mib}, 0, false},
		"shrunk before":  {storedBytes{0, 3 * mib}, storedBytes{0, 3 * mib}, 2*mib + 1, false},
		"much data left": {storedBytes{9 * mib, mib}, storedBytes{9 * mib, mib}, 0, false},
	} {
		if got := tc.now.isShrinkDue(tc.earlier, tc.shrunk); got != tc.want {
			t.Errorf("%s: got %v, want %v", name, got, tc.want)
		}
	}
}
