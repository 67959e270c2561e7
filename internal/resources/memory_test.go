package resources

import (
	"testing"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

func TestASmallMachineCountsAsAContainer(t *testing.T) {
	provider := func(mebibytes uint64) memlimit.Provider {
		if mebibytes == 0 {
			return func() (uint64, error) { return 0, memlimit.ErrNoLimit }
		}
		return memlimit.Limit(mebibytes << 20)
	}
	for name, c := range map[string]struct{ cgroup, machine, want uint64 }{
		"small machine":                    {0, 256, 256},
		"machine of 1 GB after its kernel": {0, 960, 960},
		"large machine":                    {0, 2048, 0},
		"container on a large machine":     {256, 2048, 256},
		"container on a small machine":     {256, 512, 256},
		"cgroup above a small machine":     {4096, 512, 512},
		"unknown machine":                  {256, 0, 256},
		"nothing known":                    {0, 0, 0},
	} {
		got, err := memoryLimit(provider(c.cgroup), provider(c.machine))
		if got != c.want<<20 || (err != nil) != (c.want == 0) {
			t.Errorf("%s: got %d MiB, %v, want %d MiB", name, got>>20, err, c.want)
		}
	}
}
