package s3

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// These values of the section "Test your bucket" stand for those of the reader.
const (
	urlOfThePage  = "s3://BUCKET/trial?region=REGION"
	addrOfThePage = "127.0.0.1:4537"
)

func TestEachServerPassesTheTrialOfTheManual(t *testing.T) {
	tiers.Require(t, tiers.Release)
	withEachServer(t, func(t *testing.T, s *store) {
		runTrial(t, s, "missing", "(NoSuchBucket|AccessDenied)")
		runTrial(t, s, bucket, "")
		harness.Eventually(t, within, "the trial leaves no object", func() error {
			if keys := s.keys("trial/"); len(keys) > 0 {
				return fmt.Errorf("got %v", keys)
			}
			return nil
		})
	})
}

func TestTheTrialOfTheManualFindsAMissingRight(t *testing.T) {
	tiers.Require(t, tiers.Release)
	t.Parallel()
	for _, denied := range []string{"PutObject", "GetObject", "ListObjectsV2", "DeleteObject"} {
		t.Run(denied, func(t *testing.T) {
			harness.Parallel(t, harness.Waiting)
			s := startStore(t)
			s.inject(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
				if operationOf(r) != denied {
					store.ServeHTTP(w, r)
					return
				}
				w.WriteHeader(http.StatusForbidden)
				_, _ = io.WriteString(w, "<Error><Code>AccessDenied</Code><Message>Access Denied</Message></Error>")
			})
			runTrial(t, s, bucket, "AccessDenied")
		})
	}
}

// runTrial follows the section "Test your bucket". With a cause, it must end at a status that matches this pattern.
func runTrial(t *testing.T, s *store, bucketName, cause string) {
	steps := trialSteps(t, strings.NewReplacer(addrOfThePage, harness.FreeAddr(t),
		urlOfThePage, "s3://"+bucketName+"/trial?region="+region+"&endpoint=http://"+s.proxyAddr))
	dir := t.TempDir()
	must(t, os.Symlink(harness.Binary(t), filepath.Join(dir, "mainstem")))
	script := fmt.Sprintf("set -o pipefail; cd '%s'; export PATH=$PWD:$PATH TMPDIR=$PWD XDG_CONFIG_HOME=$PWD\n", dir)
	startProcess(t, []string{"AWS_ACCESS_KEY_ID=" + accessKey, "AWS_SECRET_ACCESS_KEY=" + secretKey},
		"bash", "-c", script+"exec "+steps[0].command)
	for _, step := range steps[1:] {
		if strings.HasPrefix(step.command, "export ") {
			script += step.command + "\n"
			continue
		}
		var failing bool
		harness.Eventually(t, within, step.command, func() error {
			out, err := exec.Command("bash", "-c", script+step.command).CombinedOutput()
			failing = cause != "" && regexp.MustCompile(`(?m)^state +failing: .*`+cause).Match(out)
			if cause != "" && strings.Contains(string(out), "turning off") {
				findings, _ := exec.Command("bash", "-c", script+"mainstem doctor").Output() // It fails with a finding.
				failing = regexp.MustCompile(cause).Match(findings)
			}
			if failing || err == nil && step.output.Match(out) {
				return nil
			}
			err = fmt.Errorf("got %s, %v, want %s", out, err, step.output)
			if step.command != "mainstem tier status" { // The reader repeats only this command.
				t.Fatalf("%s: %v", step.command, err)
			}
			return err
		})
		if failing {
			return
		}
	}
	if cause != "" {
		t.Fatalf("the trial has passed, want a failure with %s", cause)
	}
}

type trialStep struct {
	command string
	output  *regexp.Regexp
}

// trialSteps returns the commands of the section. In their output, … stands for any text.
func trialSteps(t *testing.T, values *strings.Replacer) (steps []trialStep) {
	page, err := os.ReadFile(filepath.Join(harness.Root(t), "docs/guides/object-stores.md"))
	must(t, err)
	_, section, _ := strings.Cut(string(page), "\n## Test your bucket\n")
	section, _, _ = strings.Cut(section, "\n## ")
	if !strings.Contains(section, urlOfThePage) || !strings.Contains(section, addrOfThePage) {
		t.Fatalf("the section lacks %s or %s", urlOfThePage, addrOfThePage)
	}
	section = values.Replace(strings.ReplaceAll(section, "\\\n", ""))
	for _, block := range regexp.MustCompile("(?s)```console check(\n.*?)\n```").FindAllStringSubmatch(section, -1) {
		for _, text := range strings.Split(block[1], "\n$ ")[1:] {
			command, output, _ := strings.Cut(text, "\n")
			form := "(?s)^" + strings.ReplaceAll(regexp.QuoteMeta(output), "…", ".*") + "\n?$"
			steps = append(steps, trialStep{command, regexp.MustCompile(form)})
		}
	}
	return steps
}
