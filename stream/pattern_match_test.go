package stream

import (
	"math/rand/v2"
	"strings"
	"testing"
)

// matchesByDefinition tries each number of segments for each **.
func matchesByDefinition(pattern []Segment, parts []string) bool {
	switch {
	case len(pattern) == 0:
		return len(parts) == 0
	case pattern[0].Kind == AnyMany:
		return matchesByDefinition(pattern[1:], parts) || len(parts) > 0 && matchesByDefinition(pattern, parts[1:])
	}
	return len(parts) > 0 && pattern[0].match(parts[0]) && matchesByDefinition(pattern[1:], parts[1:])
}

func TestMatchAgreesWithTheDefinition(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	path := func(segments ...string) string {
		parts := make([]string, 1+random.IntN(6))
		for i := range parts {
			parts[i] = segments[random.IntN(len(segments))]
		}
		return strings.Join(parts, "/")
	}
	for range 30_000 {
		p, err := ParseCredentialPattern(path("**", "**", "**", "*", "a", "b", "ab", "", "a%2F*"))
		if err != nil { // The text is empty.
			continue
		}
		name := path("a", "a", "b", "ab", "ba", "", "a%2Fb")
		if got, want := p.Match(Name(name)), matchesByDefinition(p.segments, strings.Split(name, "/")); got != want {
			t.Fatalf("%q and %q: got %t, want %t", p, name, got, want)
		}
	}
}

func TestMatchAllocatesNothing(t *testing.T) {
	name := Name(strings.Repeat("a/", 500) + "a")
	for _, text := range []string{"tenants/t1/**", "**/t1", "a/**/t1/**", "a/**"} {
		p, err := ParsePattern(text)
		if err != nil {
			t.Fatal(err)
		}
		if n := testing.AllocsPerRun(1, func() { p.Match(name) }); n != 0 {
			t.Fatalf("%s: got %v allocations, want none", text, n)
		}
	}
}
