package docs

import (
	"slices"
	"strings"
	"sync"
	"testing"
)

var passages = sync.OnceValue(Passages)

func TestSearchFindsSectionsThatFindCanPrint(t *testing.T) {
	for query, want := range map[string]string{
		"pagination": "guides/long-streams.md", "GDPR": "guides/retention.md", "cors": "http-api.md",
		"NoLeader": "runbooks/NoLeader.md", "DS_TIER__OBJECT_BYTES": "configuration.md", "--tier-object-bytes": "configuration.md",
	} {
		found := Search(passages(), query)
		at := slices.IndexFunc(found, func(p Passage) bool { return p.Page == want })
		if at < 0 {
			t.Errorf("%s: got %v, want %s among them", query, found, want)
		} else if _, err := Find(want + "#" + found[at].Anchor); err != nil {
			t.Errorf("%s: %v", query, err)
		}
	}
}

func TestThePageAboutAWordComesFirst(t *testing.T) {
	for query, want := range map[string]string{"backup": "guides/backup.md", "restore": "guides/backup.md"} {
		if got := Search(passages(), query)[0]; got.Page != want || got.Anchor != "" {
			t.Errorf("%s: got %s#%s, want %s", query, got.Page, got.Anchor, want)
		}
	}
}

func TestTheLatestValueLeadsToTheGuideForDevices(t *testing.T) {
	if got := Search(passages(), "latest value")[0]; got.Page != "guides/devices.md" {
		t.Errorf("got %s#%s, want guides/devices.md", got.Page, got.Anchor)
	}
}

func TestSearchNeedsAllWordsAndPrefersHeadings(t *testing.T) {
	all := []Passage{
		{Page: "a", Anchor: "x", Text: "Restore the backups."},
		{Page: "b", Anchor: "x", Topics: "backup, restore", Text: "A backup, and a store."},
		{Page: "c", Anchor: "x", Heading: "Restore a backup"},
		{Page: "d", Anchor: "x", Heading: "Backups", Text: "restored"},
		{Page: "e", Topics: "backup, restore"},
	}
	for query, want := range map[string]string{"backup RESTORE": "cead", "store": "b", "backups": "da", "backup tier": ""} {
		got := ""
		for _, p := range Search(all, query) {
			got += p.Page
		}
		if got != want {
			t.Errorf("%s: got the pages %q, want %q", query, got, want)
		}
	}
}

func TestAnExcerptShowsTheWord(t *testing.T) {
	filler := strings.Repeat("füller ", 50)
	got := Search([]Passage{{Text: filler + "(429) " + filler}}, "429")
	if len(got) != 1 || !strings.HasPrefix(got[0].Text, "… füller") || !strings.Contains(got[0].Text, "(429)") ||
		!strings.HasSuffix(got[0].Text, "füller …") {
		t.Fatalf("got %v", got)
	}
}

func TestPunctuationDoesNotChangeTheResults(t *testing.T) {
	for query, bare := range map[string]string{
		"createChats()": "createChats", "cors?": "cors", `"rate limit"`: "rate limit", "“gdpr” ?": "gdpr", "rate-limit": "rate_limit",
	} {
		if got, want := Search(passages(), query), Search(passages(), bare); len(got) == 0 || !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", query, got, want)
		}
	}
}

func TestPlainTextKeepsOnlyTheStarsOfCode(t *testing.T) {
	if got, want := plain("(**One**): **`a/**`**.\n```py\nf(**b)\n```\n|**c**|"), "(One): a/**. f(**b) c"; got != want {
		t.Fatalf("got %q, want %q", got, want)
	}
}

func TestAQueryIsOnlyText(t *testing.T) {
	for _, query := range []string{"", " ", "st.*eam", "\xff", "xyzzying", "?", strings.Repeat("a", 1<<20)} {
		if got := Search(passages(), query); len(got) > 0 {
			t.Errorf("%.20q: got %v, want nothing", query, got)
		}
	}
}
