package chaos

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// seed is the seed of the run. All tests use it, each with its own stream of random numbers.
var seed = flag.Uint64("seed", rand.Uint64N(1_000_000), "the seed of the faults; random by default")

// plan has the size of a test and its source of random numbers.
type plan struct {
	all  bool
	seed uint64
	rand *rand.Rand // for the goroutine of the test
}

// require begins an end-to-end test. It runs a slice of the faults, or all of them in the soak tier.
func require(t *testing.T) plan {
	t.Helper()
	harness.Parallel(t, harness.Busy)
	p := plan{all: tiers.Includes(tiers.Soak), seed: *seed}
	stream := uint64(0)
	for _, b := range []byte(t.Name()) {
		stream = stream*31 + uint64(b)
	}
	p.rand = rand.New(rand.NewPCG(p.seed, stream))
	return p
}

// pick returns one of two sizes.
func (p plan) pick(slice, all int) int {
	if p.all {
		return all
	}
	return slice
}

// between returns a random duration.
func (p plan) between(low, high time.Duration) time.Duration {
	return low + time.Duration(p.rand.Int64N(int64(high-low)+1))
}

// total has the results of all tests. The last lines of the output show them with -v, and after a failure.
var total = struct {
	sync.Mutex
	validation validation
	faults     map[string]int
	longest    time.Duration
}{faults: map[string]int{}}

func TestMain(m *testing.M) {
	code := m.Run()
	if tiers.Explicit() && (code != 0 || testing.Verbose()) {
		printTotal(code)
	}
	os.Exit(code)
}

func printTotal(code int) {
	total.Lock()
	defer total.Unlock()
	result := "PASS"
	if code != 0 {
		result = "FAIL"
	}
	fmt.Printf("chaos: %s, seed %d: %s\n", result, *seed, total.validation)
	fmt.Printf("chaos: faults: %s; longest unavailability %v\n", counts(total.faults),
		total.longest.Round(time.Millisecond))
}

// counts returns numbers with their names, sorted by name.
func counts(m map[string]int) string {
	var parts []string
	for name, n := range m {
		parts = append(parts, fmt.Sprintf("%s %d", name, n))
	}
	slices.Sort(parts)
	if len(parts) == 0 {
		return "none"
	}
	return strings.Join(parts, ", ")
}
