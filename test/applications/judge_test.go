package applications

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// A failure is a check that today's code fails. It permits only the listed results, so it hides no other fault.
type failure struct {
	application, check string
	got                []string // as JSON without spaces, and with sorted keys
	reason             string
}

// judge returns the problems in the output of an application, which has a line of JSON for each check.
func judge(application, output string, expected []failure) (problems []string) {
	report := func(format string, args ...any) { problems = append(problems, fmt.Sprintf(format, args...)) }
	listed := map[string]failure{}
	for _, f := range expected {
		if f.application == application {
			listed[f.check] = f
		}
	}
	if output == "" {
		report("the application has checked nothing")
	}
	for line := range strings.Lines(output) {
		var result struct {
			Check     string
			Got, Want any
		}
		if err := json.Unmarshal([]byte(line), &result); err != nil || result.Want == nil {
			report("this line is not a check with a wanted result: %s", line)
			continue
		}
		got, _ := json.Marshal(result.Got)
		want, _ := json.Marshal(result.Want)
		f, isListed := listed[result.Check]
		delete(listed, result.Check)
		switch passes := string(got) == string(want); {
		case passes && isListed:
			report("%q passes; remove it from expectedFailures", result.Check)
		case isListed && !slices.Contains(f.got, string(got)):
			report("%q: got %s, want %s; it is expected to fail only with %s, because %s", result.Check, got, want, f.got, f.reason)
		case !passes && !isListed:
			report("%q: got %s, want %s", result.Check, got, want)
		}
	}
	for check := range listed {
		report("%q is in expectedFailures, but has not run", check)
	}
	return problems
}

func TestAnExpectedFailurePermitsOnlyItsResults(t *testing.T) {
	const passes, fails = `{"check":"b","got":[1],"want":[1.0]}` + "\n", `{"check":"a","got":400,"want":200}` + "\n"
	for name, c := range map[string]struct {
		application, output string
		problems            int
	}{
		"the listed result":   {"app", fails + passes, 0},
		"another result":      {"app", `{"check":"a","got":500,"want":200}`, 1},
		"the right result":    {"app", `{"check":"a","got":200,"want":200}`, 1},
		"another check":       {"app", fails + `{"check":"b","got":400,"want":200}`, 1},
		"a missing check":     {"app", passes, 1},
		"no wanted result":    {"app", fails + `{"check":"b"}`, 1},
		"another application": {"other", fails, 1},
		"no check":            {"other", "", 1},
	} {
		if got := judge(c.application, c.output, []failure{{"app", "a", []string{"403", "400"}, "it is refused"}}); len(got) != c.problems {
			t.Errorf("%s: got %q, want %d problems", name, got, c.problems)
		}
	}
}

func TestAllFoldersAndExpectedFailuresAreInUse(t *testing.T) {
	folders, _ := filepath.Glob("[0-9]*")
	for _, folder := range folders {
		if releases[folder] == "" {
			t.Errorf("add the commit of %s to releases", folder)
		}
	}
	for _, f := range expectedFailures {
		if _, err := os.Stat(f.application); err != nil {
			t.Errorf("expectedFailures: %v", err)
		}
	}
}
