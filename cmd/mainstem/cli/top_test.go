package cli

import (
	"strconv"
	"strings"
	"testing"

	"mainstem/cluster/doctor"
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

func TestTopAndDoctorSayThatAListIsCut(t *testing.T) {
	for count, want := range map[int]int{10: 0, 11: 2} {
		var rows []vitals.Tally
		for i := range count {
			rows = append(rows, vitals.Tally{Entry: vitals.Entry{Party: vitals.Client, Name: strconv.Itoa(i)}, Count: 1})
		}
		node := vitals.Top{Lists: map[vitals.List][]vitals.Tally{vitals.RefusedBackends: rows, vitals.RefusedRequests: rows}}
		top := vitals.SumTops([]vitals.Top{node, node})
		var out strings.Builder
		if err := printTop(&out, wire.Top{Top: top}); err != nil || strings.Count(out.String(), "only the 10 highest") != want {
			t.Errorf("%d rows: got %s, error %v, want %d notes", count, out.String(), err, want)
		}
		notes := 0
		for _, f := range (doctor.Examination{Top: &top, Refused: []vitals.Tally{}}).Findings() {
			notes += strings.Count(f.Message, "highest counts are shown")
		}
		if notes != want {
			t.Errorf("%d rows: the doctor has %d notes, want %d", count, notes, want)
		}
	}
}
