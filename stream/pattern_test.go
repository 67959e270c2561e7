package stream

import (
	"strings"
	"testing"
)

func TestPatternsMatchWholeSegments(t *testing.T) {
	for _, c := range []struct {
		pattern, name string
		want          bool
	}{
		{"a/b", "a/b", true}, {"a/b", "a/b/c", false}, {"a/b", "a", false},
		{"a/*", "a/b", true}, {"a/*", "a/b/c", false}, {"a/*", "a", false}, {"a/*", "a/", true},
		{"**", "a", true}, {"**", "a//b", true}, {"a/**", "a", true}, {"a/**", "a/b/c", true}, {"a/**", "ab", false},
		{"**/z", "z", true}, {"**/z", "a/b/z", true}, {"**/z", "a/z/b", false}, {"a/**/z", "a/z", true},
		{"a/**/b/**/z", "a/b/b/z", true},
		{"*", "a/b", false}, {"a%2Fb", "a%2Fb", true}, {"a%2fb", "a/b", false}, {"a//b", "a//b", true}, {"a/b", "a//b", false},
		{"%61/b", "a/b", true}, // escaped characters are equal to literal ones
		{"A", "a", false}, {"a/%2A", "a/*", true}, {"a/%2A", "a/b", false},
	} {
		p, err := ParsePattern(c.pattern)
		if err != nil {
			t.Fatal(err)
		}
		if got := p.Match(Name(c.name)); got != c.want {
			t.Errorf("%s on %s: got %v", c.pattern, c.name, got)
		}
		if again, err := ParsePattern(p.String()); err != nil || again.String() != p.String() {
			t.Errorf("%s became %s, then %s, %v", c.pattern, p, again, err)
		}
	}
}

func TestPatternLengthCountsAfterEscaping(t *testing.T) {
	for pattern, valid := range map[string]bool{
		strings.Repeat("|", 170) + "/" + strings.Repeat("|", 171): true, // 1024 bytes after escaping
		strings.Repeat("|", 171) + "/" + strings.Repeat("|", 171): false,
	} {
		if _, err := ParsePattern(pattern); (err == nil) != valid {
			t.Errorf("%d bytes: got %v", len(pattern), err)
		}
	}
}

func TestPatternCovers(t *testing.T) {
	for _, c := range []struct {
		wide, narrow string
		want         bool
	}{
		{"**", "a/**", true}, {"**", "**", true}, {"a/**", "**", false}, {"a/**", "a/*/b", true}, {"a/*", "a/**", false},
		{"a/*", "a/b", true},
		{"a/b", "a/*", false}, {"*", "*", true}, {"*", "**", false}, {"a/**", "a", true}, {"a/**/z", "a/**", false},
		{"a/**/z", "a/x/**/z", true},
		{"a/%2A", "a/*", false}, {"a/*", "a/%2A", true}, {"a/%2A", "a/%2a", true},
		{"a/**/*", "a/*/**", true}, {"a/*/**", "a/**/*", true}, {"a/*/**", "a/**", false}, {"*/**/*", "**/a/**", false},
	} {
		p, err := ParsePattern(c.wide)
		if err != nil {
			t.Fatal(err)
		}
		q, err := ParsePattern(c.narrow)
		if err != nil {
			t.Fatal(err)
		}
		if got := p.Covers(q); got != c.want {
			t.Errorf("%s over %s: got %v", c.wide, c.narrow, got)
		}
	}
}

// If a pattern covers another one, it matches all names that the other one matches.
func FuzzPatternsCover(f *testing.F) {
	f.Add("a/**/z", "a/*/z", "a/b/z")
	f.Add("**/*", "*/**", "a")
	f.Fuzz(func(t *testing.T, wide, narrow, name string) {
		p, err := ParsePattern(wide)
		if err != nil {
			return
		}
		q, err := ParsePattern(narrow)
		if err != nil {
			return
		}
		n, err := ParseName(name)
		if err != nil {
			return
		}
		if p.Covers(q) && q.Match(n) && !p.Match(n) {
			t.Fatalf("%s covers %s, but only the second matches %s", p, q, n)
		}
		if !p.Covers(p) || ExactPattern(n).Covers(p) && p.Match(n) != true {
			t.Fatalf("%s does not cover itself, or %s covers more than it matches", p, n)
		}
		if ExactPattern(n).Match(n) != true {
			t.Fatalf("the pattern of %s does not match it", n)
		}
	})
}

func credentialPattern(t *testing.T, s string) Pattern {
	t.Helper()
	p, err := ParseCredentialPattern(s)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestOnlyCredentialPatternsMatchAfterAnEscapedSlash(t *testing.T) {
	p := credentialPattern(t, "%61%2f*")
	if p.String() != "a%2F*" {
		t.Fatalf("got %s, want a%%2F*", p)
	}
	if _, err := ParsePattern(p.String()); err == nil {
		t.Fatal("the syntax of replicated patterns has changed")
	}
	for name, want := range map[Name]bool{
		"a%2F": true, "a%2F1": true, "a%2F1%2F2": true,
		"a": false, "a/1": false, "a%2F1/2": false, "ba%2F1": false, "ab%2F1": false, "a%252F1": false,
	} {
		if p.Match(name) != want || p.Covers(ExactPattern(name)) != want {
			t.Fatalf("%s: Match or Covers returns %v", name, !want)
		}
	}
	for _, s := range []string{"a*", "a%2F**", "*%2F*", "a%2F*b", "a%252F*", "%%2F*",
		strings.Repeat("a", patternBytesMax-3) + "%2F*"} {
		if _, err := ParseCredentialPattern(s); err == nil {
			t.Fatalf("%q is accepted", s)
		}
	}
}

func TestCredentialPatternsCoverOnlyWhatTheyMatch(t *testing.T) {
	paths := func(segments ...string) (all []string) {
		for _, a := range segments {
			all = append(all, a)
			for _, b := range segments {
				all = append(all, a+"/"+b)
			}
		}
		return all
	}
	patterns := paths("*", "**", "a", "a%2F", "a%2F*", "a%2F%2A", "a%2Fb%2F*", "%2F*")
	names := paths("a", "a%2F", "a%2F*", "a%2Fb", "a%2Fb%2Fc", "%2Fa")
	for _, wide := range patterns {
		for _, narrow := range patterns {
			p, q := credentialPattern(t, wide), credentialPattern(t, narrow)
			covers := p.Covers(q)
			if wide == narrow && !covers {
				t.Fatalf("%s does not cover itself", p)
			}
			for _, n := range names {
				if covers && q.Match(Name(n)) && !p.Match(Name(n)) {
					t.Fatalf("%s covers %s, but only the second matches %s", p, q, n)
				}
			}
		}
	}
}
