package manual

import (
	"regexp"
	"strings"
	"testing"

	"mainstem/test/harness"
)

// literalCredential matches a setting or a variable of a node's credential with a value that is not generated, an API
// key, and the hash of one.
var literalCredential = regexp.MustCompile(
	`(DS_AUTH__API_KEY|DS_AUTH__SIGNED_URL__SECRET|DS_CLUSTER__ADMIN_TOKEN|KEY_ENCRYPTION_KEY|DS_TOKEN)(=|: )["']?[\w+/-]{8,}` +
		`|\b(api_key|admin_token|secret|key_encryption_key|sha256) = ["'][\w+/:-]{8,}` +
		`|--from-literal=[\w-]+=["']?\w|\bms_[A-Z2-7]{16,}|PRIVATE KEY-----\n`)

// Readers paste samples, and every node serves the manual to everyone.
func TestNoSampleContainsACredential(t *testing.T) {
	if !literalCredential.MatchString("DS_AUTH__API_KEY=use-a-random-text mainstem serve") {
		t.Fatal("the pattern misses a printed key")
	}
	files := harness.Output(t, harness.Root(t), "git", "ls-files", "README.md", "Dockerfile", "docs", "deploy", "examples", "sdk/*/README.md")
	for file := range strings.FieldsSeq(files) {
		if found := literalCredential.FindString(readDoc(t, file)); found != "" {
			t.Errorf("%s contains %q; let the sample generate the value", file, found)
		}
	}
}
