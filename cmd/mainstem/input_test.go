package main

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mainstem/internal/textfile/textfiletest"
	"mainstem/node/settings"
	"mainstem/test/tiers"
)

func saved(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "input")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func wantData(t *testing.T, base, name, want string) {
	t.Helper()
	if got := must(t, base, "", "", "read", name, "--lines", "-q"); got != want {
		t.Fatalf("%s: got %d bytes, %.200q, want %d bytes, %.200q", name, len(got), got, len(want), want)
	}
}

func wantFailure(t *testing.T, base, stdin string, args []string, says ...string) {
	t.Helper()
	_, notes, code := tool(t, base, stdin, args...)
	for _, want := range says {
		if code == 0 || !strings.Contains(notes, want) {
			t.Fatalf("%q: got code %d, %q, want %q", args, code, notes, want)
		}
	}
}

func numberedLines(count int) string {
	var b strings.Builder
	for i := range count {
		fmt.Fprintf(&b, "{\"n\":%d}\n", i)
	}
	return b.String()
}

func TestLinesBeforeAnInvalidOneAreStored(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, base := dev(t, "--max-body-bytes=4kb")
	good := numberedLines(1000)
	for name, c := range map[string]struct{ line, says string }{
		"cut":    {`{"n":`, "line 1002 is not valid JSON: the JSON is incomplete"},
		"quotes": {`{“n”:1}`, "typographic quotation mark"},
		"latin1": {"\"Zo\xeb\"", "not UTF-8"},
		"large":  {`"` + strings.Repeat("x", 5000) + `"`, "BODY_TOO_LARGE"},
		"huge":   {strings.Repeat("1", settings.BodyBytesMax+1), "line 1002: a line is longer"},
	} {
		args := []string{"stream", "append", name, "--create", "--content-type=json", "--lines", "--producer=p",
			"--file", saved(t, "\n"+good+c.line+"\n1\n"), "--resume", filepath.Join(t.TempDir(), "state")}
		for range 2 { // The second run adds nothing.
			wantFailure(t, base, "", args, c.says, "appended 1000 lines before line 1002")
			wantData(t, base, name, good)
		}
	}
	must(t, base, "\n\n\n1\n", "", "append", "blank", "--create", "--content-type=json", "--lines", "--producer=p", "--batch-size=1")
	wantData(t, base, "blank", "1\n")
	wantFailure(t, base, "a\nb\n"+strings.Repeat("x", 5000)+"\nc\n",
		[]string{"stream", "append", "text", "--create", "--lines"}, "appended 2 lines before line 3")
	wantData(t, base, "text", "a\nb\n")
}

func TestAResumeFileOfTheFirstVersionContinues(t *testing.T) {
	_, base := dev(t)
	input := saved(t, "XXgh")
	resume := saved(t, fmt.Sprintf(`{"stream":"b","file":%q,"size":4,"chunk":2,"seq":0,"position":2}`, input))
	must(t, base, "", "", "append", "b", "--create", "--producer=p", "--batch-size=2", "--file", input, "--resume", resume)
	wantData(t, base, "b", "gh")
}

func TestAProducerStoresEachLineOnceAfterACorrection(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, base := dev(t, "--max-body-bytes=4kb")
	lines, large := numberedLines(700), `"`+strings.Repeat("x", 5000)+`"`
	for name, c := range map[string]struct{ bad, contentType, batchSize string }{
		"invalid": {"{bad", "json", "1MiB"}, "batches": {"{bad", "json", "1000"},
		"rejected": {large, "json", "1MiB"}, "text": {large, "text/plain", "6000"},
	} {
		for _, resume := range []string{"", filepath.Join(t.TempDir(), "state")} {
			name, file := fmt.Sprint(name, len(resume)), saved(t, "")
			args := []string{"stream", "append", name, "--create", "--content-type", c.contentType, "--lines",
				"--producer=p", "--batch-size", c.batchSize, "--file", file, "--resume", resume}
			write := func(first, second string) string {
				content := lines + first + "\n" + lines + second + "\n" + lines
				if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
					t.Fatal(err)
				}
				return content
			}
			write(c.bad, c.bad)
			wantFailure(t, base, "", args, "appended 700 lines before line 701")
			write("1", c.bad)
			wantFailure(t, base, "", args, "appended 1401 lines before line 1402")
			wantData(t, base, name, lines+"1\n"+lines)
			want := write("1", "2")
			for range 2 { // The second run adds nothing.
				must(t, base, "", "", args[1:]...)
				wantData(t, base, name, want)
			}
		}
	}
}

func TestAnInvalidLineDoesNotBypassTheChecksOfAProducer(t *testing.T) {
	_, base := dev(t)
	add := func(name string, flags ...string) []string {
		return append([]string{"stream", "append", name, "--create", "--content-type=json", "--lines", "--producer=p"}, flags...)
	}
	must(t, base, "1\n2\n", "", add("s", "--epoch=5")[1:]...)
	wantFailure(t, base, "1\n2\n3\n{", add("s", "--epoch=5"), "only the missing lines")
	wantFailure(t, base, "7\nbad\n", add("s", "--epoch=1"), "403")
	wantData(t, base, "s", "1\n2\n")

	wantFailure(t, base, "3\nbad\n", add("s", "--epoch=6"), "the same command continues")
	must(t, base, "4\n", "", add("s", "--epoch=7")[1:]...)
	wantFailure(t, base, "3\n8\n", add("s", "--epoch=6"), "403")
	wantData(t, base, "s", "1\n2\n3\n4\n")

	wantFailure(t, base, "1\n2\nbad\n", add("first", "--batch-size=4"), "continue with line 3 and a higher --epoch")
	wantFailure(t, base, "1\nbad\n", add("conditional", "--if-match=-1"), "use --if-match ")
}

func TestAPipeIsImportedWithoutATemporaryFile(t *testing.T) {
	_, base := dev(t)
	must(t, base, "", "", "create", "s", "--content-type=json", "[7,8]")
	export := works(t, base, "", "", "export")
	must(t, base, "", "", "delete", "s")
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
	wantFailure(t, base, `{"streams":[],"format_version":1}`, []string{"import"}, "must come before")
	wantFailure(t, base, strings.Replace(export, "Nw==", "MSwy", 1), []string{"import"}, "not valid JSON") // 1,2
	if _, notes, code := tool(t, base, export, "import"); code != 0 || !strings.Contains(notes, "without a check") {
		t.Fatalf("got code %d, %s", code, notes)
	}
	wantData(t, base, "s", "7\n8\n")
}

func TestArrayAboveTheLimitIsSplit(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, base := dev(t, "--max-body-bytes=4kb")
	lines := numberedLines(1000) + "[1,2]\n"
	array := "[" + strings.ReplaceAll(strings.TrimSpace(lines), "\n", ",")
	for name, space := range map[string]int{"server": 0, "command": settings.BodyBytesMax / 8} {
		// Spaces make the input longer than the command keeps in memory.
		array := strings.Replace(array, ",", ","+strings.Repeat(" ", space), 9)
		args := []string{"append", name, "--create", "--content-type=json", "--producer=p", "--batch-size=6000"}
		wantFailure(t, base, array+",“x”]", append([]string{"stream"}, args...), "typographic quotation", "nothing was stored")
		wantFailure(t, base, "", []string{"stream", "show", name}, "404")
		must(t, base, "", "appended", append(args, "--file", saved(t, "\uFEFF"+array+"]"))...)
		wantData(t, base, name, lines)
	}
	wantFailure(t, base, array+"]", []string{"stream", "append", "server", "--seq=1"}, "BODY_TOO_LARGE")
	wantFailure(t, base, "1\n2\n", []string{"stream", "append", "server"}, "--lines")
	wantData(t, base, "server", lines)
	must(t, base, "", "created empty", "append", "empty", "--create", "--content-type=json")
}

func TestVariantsOfJSONGiveTheSameMessagesAndBytesStayBytes(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, base := dev(t)
	const want = "{\"name\":\"Zoë\"}\n2\n"
	arrays := textfiletest.Variants("[{\"name\":\"Zoë\"},\n2]\n")
	for name, lines := range textfiletest.Variants(want) {
		must(t, base, "", "", "create", name, "--content-type=json", "--file", saved(t, arrays[name]))
		must(t, base, arrays[name], "", "append", name)
		must(t, base, lines, "", "append", name, "--lines")
		wantData(t, base, name, want+want+want)
		must(t, base, lines, "", "append", name+"/text", "--create", "--content-type=text/plain", "--lines")
		wantData(t, base, name+"/text", lines)
	}
}

func TestVariantsOfAnExportAreImported(t *testing.T) {
	tiers.Require(t, tiers.CI)
	_, base := dev(t)
	must(t, base, "", "", "create", "ü%2Fb", "--content-type=json", "--closed", "[7,8]")
	export := works(t, base, "", "", "export")
	var fields any
	if err := json.Unmarshal([]byte(export), &fields); err != nil {
		t.Fatal(err)
	}
	sorted, _ := json.MarshalIndent(fields, "", " ")
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	w.Write([]byte("\uFEFF" + export))
	w.Close()
	files := textfiletest.Variants(export)
	files["sorted"], files["gzip"] = string(sorted), packed.String()
	files["reversed"] = `{"streams":[{"closed":true,"name":"ü/b","messages":[{"data_base64":"Nw=="},{"data_base64":"OA=="}],` +
		`"path":"%C3%BC%2Fb","config":{"content_type":"application/json"}}],"format_version":1}`
	for name, content := range files {
		must(t, base, "", "", "delete", "ü%2Fb")
		if out, notes, code := tool(t, base, content, "import", "--json"); code != 0 ||
			out != `{"imported":1,"messages":2,"skipped":0}`+"\n" {
			t.Fatalf("%s: got code %d, %s%s", name, code, out, notes)
		}
		wantData(t, base, "ü%2Fb", "7\n8\n")
		must(t, base, "", `"closed":true`, "show", "ü%2Fb", "--json")
	}
	must(t, base, "", "", "delete", "ü%2Fb")
	for content, cause := range map[string]string{
		export[:len(export)-3]:                             "incomplete",
		packed.String()[:packed.Len()-2]:                   "damaged",
		strings.Replace(export, "ü", "\xfc", 1):            "not UTF-8",
		strings.Replace(export, `"closed"`, "“closed”", 1): "typographic quotation mark",
		strings.Replace(export, "\n]}", ",]}", 1):          "invalid character",
		"PK\x03\x04":            "invalid character",
		`{\rtf1\ansi ` + export: "invalid character",
		textfiletest.Unsupported(export)["UTF-32"]: "a null byte",
		`"sword"`: "found a text",
	} {
		wantFailure(t, base, content, []string{"import"}, cause, "nothing was imported")
	}
	if got := must(t, base, "", "", "list"); got != "" {
		t.Fatalf("invalid files have created %q", got)
	}
}

func TestTTLCanBeANumberOfSeconds(t *testing.T) {
	_, base := dev(t)
	must(t, base, "", "", "create", "s", "--ttl", "3600", "--retain-age", "1w", "--retain-bytes", "1.5mb")
	for _, want := range []string{" 3600 s", " 604800 s", " 1500000\n"} {
		must(t, base, "", want, "show", "s")
	}
}

func TestLinesBeforeOneThatTheServerRejectsAreStored(t *testing.T) {
	_, base := dev(t, "--max-body-bytes=4kb")
	var rows strings.Builder
	for i := range 21 {
		fmt.Fprintf(&rows, `{"type":"t","key":"%d","value":1,"headers":{"operation":"insert"}}`+"\n", i)
	}
	must(t, base, "", "", "create", "rows", "--content-type=json", "--compact=state")
	text := numberedLines(1000)
	for range 2 { // The second run adds nothing.
		wantFailure(t, base, "", []string{"stream", "append", "rows", "--lines", "--producer=p", "--file",
			saved(t, rows.String()+"{}\n"+rows.String())}, "line 22: 400 NOT_STATE_CHANGE", "appended 21 lines")
		wantData(t, base, "rows", rows.String())
		wantFailure(t, base, "", []string{"stream", "append", "text", "--create", "--lines", "--producer=p", "--file",
			saved(t, text+strings.Repeat("x", 5000)+"\nlast\n")}, "line 1001: 413", "appended 1000 lines")
		wantData(t, base, "text", text)
	}
	wantFailure(t, base, text, []string{"stream", "append", "text"}, "--batch-size")
	wantFailure(t, base, "[1,\n2]\n", []string{"stream", "append", "rows", "--lines"}, "omit --lines")
}

func TestMistakesOnTheCommandLineChangeNothing(t *testing.T) {
	_, base := dev(t)
	must(t, base, "", "", "create", "s", "--closed=no", "--", "—ttl")
	must(t, base, "", "", "append", "s", "--close=YES", "—")
	output := saved(t, "kept")
	for cause, args := range map[string][]string{
		"--ttl begins with a typographic dash":   {"create", "new", "—ttl", "1h"},
		"--epoch begins with a typographic dash": {"append", "new", "--create", "–-epoch=1"},
		"is a directory":                         {"append", "new", "--create", "--file", t.TempDir()},
		"does not exist":                         {"read", "missing", "--output", output},
		"400":                                    {"read", "s", "--offset=x", "--output", output},
		"is empty; delete it":                    {"read", "s", "--resume", saved(t, "\r\n"), "--output", output},
	} {
		wantFailure(t, base, "", append([]string{"stream"}, args...), cause)
	}
	if got, err := os.ReadFile(output); string(got) != "kept" {
		t.Errorf("the output file: got %q, %v", got, err)
	}
	if got := must(t, base, "", "", "list"); got != "s\n" {
		t.Errorf("got the streams %q", got)
	}
	wantData(t, base, "s", "—ttl—")
	must(t, base, "", `"closed":true`, "show", "s", "--json")
}

func TestRecoverApplyReadsASavedPlanAndPrintsJSON(t *testing.T) {
	dir := t.TempDir()
	node, _ := dev(t, "--data-dir", dir)
	node.signal()
	node.exit()
	plan := saved(t, "\uFEFF"+works(t, "", "", "", "recover", "plan", "--json", dir))
	args := []string{"recover", "apply", "--json", "--force", "--plan", plan, "--data-dir", dir}
	if out, notes, code := tool(t, "", "", args...); code != 1 || !json.Valid([]byte(out)) || !strings.Contains(notes, "--yes") {
		t.Fatalf("without --yes: got code %d, %s%s", code, out, notes)
	}
	var done map[string]string
	out := works(t, "", "", "", append(args, "--yes")...)
	if err := json.Unmarshal([]byte(out), &done); err != nil || done["directory"] != dir || done["node_id"] == "" ||
		done["cluster_id"] == "" || done["result"] == "" {
		t.Fatalf("got %s, %v", out, err)
	}
}
