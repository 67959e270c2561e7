package docs

import (
	"slices"
	"strings"
	"sync"
	"testing"
)

var passages = sync.OnceValue(Passages)

func TestSearchFindsThePageOfATopic(t *testing.T) {
	for query, want := range map[string]string{
		"pagination": "guides/long-streams.md", "GDPR": "guides/retention.md", "cors": "http-api.md", "429": "errors.md",
		"settings": "configuration.md", "NoLeader": "runbooks/NoLeader.md", "full disks": "guides/troubleshooting.md",
	} {
		found := Search(passages(), query)
		at := slices.IndexFunc(found, func(p Passage) bool { return p.Page == want })
		if at < 0 || at > 4 {
			t.Errorf("%s: got %s at place %d, want it among the first five", query, want, at+1)
		} else if _, err := Find(want + "#" + found[at].Anchor); err != nil {
			t.Errorf("%s: %v", query, err)
		}
	}
}

func TestAQueryIsOnlyText(t *testing.T) {
	for _, query := range []string{"", " ", "str.*m", "\xff", "gdpr nothing-like-it", strings.Repeat("a", 1<<20)} {
		if got := Search(passages(), query); len(got) > 0 {
			t.Errorf("%.20q: got %v, want nothing", query, got)
		}
	}
}

func TestAWordMatchesOnlyAtTheBeginningOfAWord(t *testing.T) {
	if got, want := occurrences("429 14290 (429) a_429s", "429"), []int{0, 11, 18}; !slices.Equal(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}
