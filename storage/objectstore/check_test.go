package objectstore

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCheckCredentialsNeedsNoRequest(t *testing.T) {
	const role = "[default]\nrole_arn = arn:aws:iam::1:role/a\n"
	for name, c := range map[string]struct{ config, variable, value, warning, err string }{
		"keys":                {config: "[default]\naws_access_key_id = a\naws_secret_access_key = b\n"},
		"program":             {config: "[default]\ncredential_process = /missing\n"},
		"role":                {config: role + "aws_access_key_id = a\naws_secret_access_key = b\n"},
		"none":                {warning: "no credentials were found (metadata service: not asked"},
		"role of the machine": {config: role + "credential_source = Ec2InstanceMetadata\n"},
		"byte order mark":     {config: "\uFEFF[default]\n", err: "byte order mark"},
		"half a pair":         {variable: "AWS_ACCESS_KEY_ID", value: "a", err: "set both"},
		"half a profile":      {config: "[default]\naws_access_key_id = a\n", err: "partial credentials"},
		"unknown profile":     {variable: "AWS_PROFILE", value: "other", err: "profile, other"},
		"missing token":       {variable: "AWS_WEB_IDENTITY_TOKEN_FILE", value: "/missing", err: "no such file"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, entry := range os.Environ() {
				if variable, _, _ := strings.Cut(entry, "="); strings.HasPrefix(variable, "AWS_") {
					t.Setenv(variable, "")
				}
			}
			home := t.TempDir()
			config := filepath.Join(home, "config")
			if err := os.WriteFile(config, []byte(c.config), 0o600); err != nil {
				t.Fatal(err)
			}
			t.Setenv("HOME", home)
			t.Setenv("AWS_ROLE_ARN", "r")
			t.Setenv("AWS_CONFIG_FILE", config)
			services := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				t.Errorf("the check has sent %s %s", r.Method, r.URL)
				w.WriteHeader(http.StatusNotFound)
			}))
			defer services.Close()
			t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", services.URL)
			t.Setenv("AWS_ENDPOINT_URL", services.URL)
			t.Setenv("AWS_ENDPOINT_URL_STS", services.URL)
			if c.variable != "" {
				t.Setenv(c.variable, c.value)
			}
			warning, err := CheckCredentials("s3://bucket/prefix")
			if (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) ||
				(warning == "") != (c.warning == "") || !strings.Contains(warning, c.warning) {
				t.Fatalf("got %q, %v; want %q, %q", warning, err, c.warning, c.err)
			}
		})
	}
}
