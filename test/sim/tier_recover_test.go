package sim

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"testing"

	"mainstem/storage/tier"
	"mainstem/stream"
	"mainstem/test/tiers"
)

// parseBucket returns the parts of all objects, ordered by position.
func parseBucket(t *testing.T, b *bucket) (all []tier.Part) {
	t.Helper()
	for name, content := range b.content() {
		if strings.Contains(name, "/objects/") {
			parts, err := tier.ParseObject(content)
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, parts...)
		}
	}
	slices.SortFunc(all, func(a, b tier.Part) int { return cmp.Compare(a.Span.From, b.Span.From) })
	return all
}

// recoverAppends returns the data of the appends that begin in a span.
func recoverAppends(t *testing.T, parts []tier.Part, s stream.Span) (appends []string) {
	t.Helper()
	for _, p := range parts {
		pos := p.Span.From
		for _, header := range p.Records {
			r, err := stream.ParseRecord(pos, header)
			if err != nil {
				t.Fatal(err)
			}
			r.EachAppend(func(start, end uint64, _ stream.Time) bool {
				if p.Span.Incarnation == s.Incarnation && s.From <= start && start < s.To {
					appends = append(appends, string(p.Data[start-p.Span.From:end-p.Span.From]))
				}
				return true
			})
			pos = r.End()
		}
	}
	return appends
}

func TestStreamsAreRecoveredFromTheBucketAlone(t *testing.T) {
	tiers.Require(t, tiers.Release)
	withArchive(t, func(t *testing.T, c *Cluster, b *bucket) {
		n, later, forked := c.WaitLeader(), strings.Repeat("later ", 400), strings.Repeat("forked ", 400)
		request(t, n, "PUT", "fork", Headers{"Stream-Forked-From": Base + "kept"}, "", 201)
		request(t, n, "POST", "kept", text, "short", 204)
		request(t, n, "POST", "kept", text, later, 204)
		request(t, n, "POST", "fork", text, forked, 204)
		mustSettle(t, c, b)

		parts, got := parseBucket(t, b), map[stream.Name][]string{}
		for _, p := range parts {
			if p.Checksum != stream.ExtentChecksum(0, p.Data) || p.ContentType != "text/plain" {
				t.Fatalf("got %+v", p)
			}
			spans := []stream.Span{p.Span}
			if got[p.Name] == nil {
				spans = slices.Concat(p.Inherited, spans)
			}
			for _, s := range spans {
				got[p.Name] = append(got[p.Name], recoverAppends(t, parts, s)...)
			}
		}
		want := map[stream.Name][]string{
			"secret": {"password"}, "kept": {archivedText, "short", later}, "fork": {archivedText, forked},
		}
		if !maps.EqualFunc(got, want, slices.Equal) {
			t.Fatalf("got %q, want %q", got, want)
		}
	})
}
