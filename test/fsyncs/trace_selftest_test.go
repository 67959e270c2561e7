package fsyncs

import (
	"slices"
	"strings"
	"testing"
)

// Lines of a trace in which a node writes an append correctly. The tests remove or move some of
// them.
const (
	lineMkdir   = `9 1.0 mkdirat(AT_FDCWD</>, "/r/n1/raft", 0755) = 0 <0.01>`
	lineCreate  = `9 1.1 openat(AT_FDCWD</>, "/r/n1/raft/1.wal", O_RDWR|O_CREAT|O_EXCL|O_CLOEXEC, 0644) = 7</r/n1/raft/1.wal> <0.01>`
	lineSyncUp  = `9 1.2 fsync(8</r/n1>) = 0 <0.01>`
	lineSyncDir = `9 1.3 fsync(8</r/n1/raft>) = 0 <0.01>`
	lineRead    = `9 2.0 read(5<TCP:[127.0.0.1:80->127.0.0.1:99]>, "POST /v1/stream/s HTTP/1.1\r\n\r\nmark-1;", 4096) = 36 <0.01>`
	lineWrite   = `9 2.1 pwrite64(7</r/n1/raft/1.wal>, "\1\2mark-1;\3", 10, 32) = 10 <0.01>`
	lineSync    = `9 2.2 fdatasync(7</r/n1/raft/1.wal>) = 0 <0.01>`
	lineAnswer  = `9 2.3 write(5<TCP:[127.0.0.1:80->127.0.0.1:99]>, "HTTP/1.1 204 No Content\r\n\r\n", 27) = 27 <0.01>`
)

var validTrace = []string{lineMkdir, lineCreate, lineSyncUp, lineSyncDir, lineRead, lineWrite, lineSync, lineAnswer}

// TestTraceAnalysisFindsMissingSyncs checks that the analysis finds errors: in each trace, a sync
// is missing or too late.
func TestTraceAnalysisFindsMissingSyncs(t *testing.T) {
	cases := map[string]struct {
		trace []string
		want  string // part of the reason, or "" for a correct trace
	}{
		"correct": {validTrace, ""},
		"correct, with interrupted calls": {replaceLine(validTrace, lineSync,
			`9 2.2 fdatasync(7</r/n1/raft/1.wal> <unfinished ...>`,
			`8 2.2 write(2</r/log>, "x", 1) = 1 <0.01>`,
			`9 2.3 <... fdatasync resumed>) = 0 <0.01>`), ""},
		"no sync": {replaceLine(validTrace, lineSync), "not synced between"},
		"failed sync": {replaceLine(validTrace, lineSync,
			`9 2.2 fdatasync(7</r/n1/raft/1.wal>) = -1 EIO (Input/output error) <0.01>`), "not synced between"},
		"sync of another file": {replaceLine(validTrace, lineSync,
			`9 2.2 fdatasync(7</r/n1/raft/2.wal>) = 0 <0.01>`), "not synced between"},
		"sync_file_range instead of a sync": {replaceLine(validTrace, lineSync,
			`9 2.2 sync_file_range(7</r/n1/raft/1.wal>, 0, 0, SYNC_FILE_RANGE_WRITE) = 0 <0.01>`), "not synced between"},
		"sync before the write": {replaceLine(replaceLine(validTrace, lineSync), lineWrite, lineSync, lineWrite),
			"not synced between"},
		"sync started before the write": {replaceLine(replaceLine(validTrace, lineSync), lineWrite,
			`8 2.1 fdatasync(7</r/n1/raft/1.wal> <unfinished ...>`, lineWrite,
			`8 2.2 <... fdatasync resumed>) = 0 <0.01>`), "not synced between"},
		"sync ended after the response": {replaceLine(replaceLine(validTrace, lineSync), lineAnswer,
			`8 2.2 fdatasync(7</r/n1/raft/1.wal> <unfinished ...>`, lineAnswer,
			`8 2.4 <... fdatasync resumed>) = 0 <0.01>`), "not synced between"},
		"not written": {replaceLine(validTrace, lineWrite), "not written to the raft log"},
		"written only to the database": {replaceLine(validTrace, lineWrite,
			strings.ReplaceAll(lineWrite, "raft/1.wal", "copy/1.sst")), "not written to the raft log"},
		"directory of the log not synced": {replaceLine(validTrace, lineSyncDir), "directory of /r/n1/raft/1.wal"},
		"directory synced before the file was created": {replaceLine(replaceLine(validTrace, lineSyncDir),
			lineCreate, lineSyncDir, lineCreate),
			"directory of /r/n1/raft/1.wal"},
		"parent directory not synced": {replaceLine(validTrace, lineSyncUp), "directory of /r/n1/raft "},
		"parent of the data directory not synced": {append([]string{`9 0.1 mkdirat(AT_FDCWD</>, "/r/n1", 0755) = 0 ` +
			`<0.01>`}, validTrace...),
			"directory of /r/n1 "},
		"rename not synced": {replaceLine(validTrace, lineRead,
			`9 1.4 openat(AT_FDCWD</>, "/r/n1/id.tmp", O_RDWR|O_CREAT, 0644) = 6</r/n1/id.tmp> <0.01>`,
			`9 1.4 fsync(6</r/n1/id.tmp>) = 0 <0.01>`,
			`9 1.5 renameat(AT_FDCWD</>, "/r/n1/id.tmp", AT_FDCWD</>, "/r/n1/id") = 0 <0.01>`, lineRead),
			"directory of /r/n1/id "},
	}
	node := []tracedNode{{id: "n1", addr: "127.0.0.1:80", dir: "/r/n1", log: "/r/n1/raft", skip: "/r/n1/copy"}}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			got := analyzeAppend(t, c.trace, node)
			missing := strings.Join(got.missing, "; ")
			if c.want == "" && missing != "" || !strings.Contains(missing, c.want) {
				t.Fatalf("got reason %q, want %q", missing, c.want)
			}
			if durable := len(got.durable) == 1; durable != (c.want == "") {
				t.Fatalf("got durable on %q", got.durable)
			}
		})
	}
}

// TestTraceAnalysisCountsNodes checks that the analysis does not count a node that synced after the
// response.
func TestTraceAnalysisCountsNodes(t *testing.T) {
	nodes := []tracedNode{
		{id: "n1", addr: "127.0.0.1:80", dir: "/r/n1", log: "/r/n1/raft", skip: "/r/n1/copy"},
		{id: "n2", addr: "127.0.0.1:81", dir: "/q/n2", log: "/q/n2/raft", skip: "/q/n2/copy"},
	}
	other := func(line string) string { return strings.ReplaceAll(line, "/r/n1/", "/q/n2/") }
	both := replaceLine(validTrace, lineAnswer, other(lineWrite), other(lineSync), lineAnswer)
	late := append(slices.Clone(validTrace), other(lineWrite), other(lineSync))
	if got := analyzeAppend(t, both, nodes).durable; len(got) != 2 {
		t.Errorf("both nodes synced in time: got durable on %q", got)
	}
	if got := analyzeAppend(t, late, nodes).durable; len(got) != 1 || got[0] != "n1" {
		t.Errorf("the second node synced too late: got durable on %q", got)
	}
}

func TestTraceAnalysisRejectsUnknownLines(t *testing.T) {
	for _, line := range []string{"nonsense", "9 1.0 nonsense", "9 1.0 fsync(3</a>) = ", "9 1.0 <... fsync resumed>) = 0"} {
		if _, err := parseTrace(strings.NewReader(line + "\n")); err == nil {
			t.Errorf("got no error for the line %q", line)
		}
	}
	calls, err := parseTrace(strings.NewReader(traceText(replaceLine(validTrace, lineAnswer))))
	if err != nil {
		t.Fatal(err)
	}
	node := []tracedNode{{id: "n1", addr: "127.0.0.1:80", dir: "/r/n1", log: "/r/n1/raft", skip: "/r/n1/copy"}}
	if _, err := analyzeTrace(calls).checkAppends(node, []string{"mark-1;"}); err == nil {
		t.Error("got no error for an append without a response")
	}
	if _, err := analyzeTrace(calls).checkAppends(node, []string{"mark-2;"}); err == nil {
		t.Error("got no error for an append that is not in the trace")
	}
}

func TestParseTraceIgnoresIncompleteLastLine(t *testing.T) {
	whole, err := parseTrace(strings.NewReader(traceText(validTrace)))
	if err != nil {
		t.Fatal(err)
	}
	cut, err := parseTrace(strings.NewReader(traceText(validTrace) + "9 1.0 read(29<TCP:[127.0.0.1:1->127.0.0.1:2]>, "))
	if err != nil || len(cut) != len(whole) {
		t.Errorf("got %d calls and error %v with an incomplete last line, want %d calls", len(cut), err, len(whole))
	}
}

func traceText(lines []string) string { return strings.Join(lines, "\n") + "\n" }

// replaceLine returns lines with one line replaced by others, or removed.
func replaceLine(lines []string, line string, by ...string) []string {
	i := slices.Index(lines, line)
	return slices.Replace(slices.Clone(lines), i, i+1, by...)
}

func analyzeAppend(t *testing.T, lines []string, nodes []tracedNode) tracedAppend {
	t.Helper()
	calls, err := parseTrace(strings.NewReader(traceText(lines)))
	if err != nil {
		t.Fatal(err)
	}
	v, err := analyzeTrace(calls).checkAppends(nodes, []string{"mark-1;"})
	if err != nil {
		t.Fatal(err)
	}
	return v[0]
}
