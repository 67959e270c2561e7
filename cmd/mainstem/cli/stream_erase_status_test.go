package cli

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestTheReportOfAnEraseNamesWhatKeepsTheData(t *testing.T) {
	for name, c := range map[string]struct {
		report      string
		listedHolds []string
		want, not   string
	}{
		"nothing":                  {`{"backups":[]}`, []string{"NEW"}, "none contains the data", "hold"},
		"hold without a location":  {`{"holds":["OLD"]}`, nil, "hold OLD", "none contains"},
		"hold of a removed backup": {`{"holds":["OLD"],"backups":[]}`, []string{"NEW"}, "mainstem tier release OLD", "none contains"},
		"hold of a listed backup":  {`{"holds":["OLD"],"backups":[{"id":"b"}]}`, []string{"OLD"}, "backup b", "release"},
		"quarantine":               {`{"quarantines":["n2"]}`, nil, "member n2 has old data", "hold"},
		"member away":              {`{"members":[{"reachable":true},{}]}`, nil, "storage.erase_grace", "hold"},
		"complete member away":     {`{"members":[{"reachable":true},{"complete":true}]}`, nil, "not complete", "storage.erase_grace"},
	} {
		report := eraseReport{listedHolds: c.listedHolds}
		if err := json.Unmarshal([]byte(c.report), &report); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		err := (&streamCommands{out: &out}).printEraseReport(report)
		if err != nil || !strings.Contains(out.String(), c.want) || strings.Contains(out.String(), c.not) {
			t.Errorf("%s: want %q and not %q, got error %v and:\n%s", name, c.want, c.not, err, &out)
		}
	}
}
