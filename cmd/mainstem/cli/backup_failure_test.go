package cli

import "testing"

func TestTheReportOfAFailedBackupOmitsTheSecretsOfURLs(t *testing.T) {
	const text = `open s3://user:p@ss@bucket/dir?key=secret and "https://host/a?sig=secret": denied`
	if got, want := withoutSecretsOfURLs(text), `open s3://bucket/dir and "https://host/a": denied`; got != want {
		t.Fatalf("got %q, want %q", got, want)
	}
}
