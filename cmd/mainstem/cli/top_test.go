package cli

import (
	"strings"
	"testing"

	"mainstem/cluster/vitals"
	"mainstem/httpapi/adminapi/wire"
)

func TestTopPrintsNamesAsText(t *testing.T) {
	row := vitals.Tally{Entry: vitals.Entry{Party: vitals.Client, Name: "a\x1b[2J\n\t\u202eb", Reason: "R"}, Count: 1}
	top := wire.Top{Top: vitals.Top{Requests: 1, Lists: map[vitals.List][]vitals.Tally{}}}
	for _, table := range topTables {
		top.Lists[table.list] = []vitals.Tally{row}
	}
	var out strings.Builder
	if err := printTop(&out, top); err != nil || strings.Count(out.String(), `"a\x1b[2J\n\t\u202eb"`) != len(topTables) {
		t.Fatalf("got %q, error %v", out.String(), err)
	}
}
