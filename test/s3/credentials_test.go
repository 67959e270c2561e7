package s3

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// serveTokenService exchanges one web identity for the keys of the store.
func serveTokenService(w http.ResponseWriter, r *http.Request) {
	if r.FormValue("Action") != "AssumeRoleWithWebIdentity" || r.FormValue("WebIdentityToken") != "identity" {
		w.WriteHeader(http.StatusForbidden)
		return
	}
	fmt.Fprintf(w, `<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>%s</AccessKeyId>`+
		`<SecretAccessKey>%s</SecretAccessKey><SessionToken></SessionToken><Expiration>%s</Expiration></Credentials>`+
		`</AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`,
		accessKey, secretKey, time.Now().Add(time.Hour).UTC().Format(time.RFC3339))
}

func TestBackupsWorkWithEachSourceOfCredentials(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Waiting)
	s, node, dir := startStore(t), harness.StartCluster(t, 1).Nodes[0], t.TempDir()
	tokens := httptest.NewServer(http.HandlerFunc(serveTokenService))
	defer tokens.Close()
	profile := fmt.Sprintf("[backup]\naws_access_key_id = %s\naws_secret_access_key = %s\n", accessKey, secretKey)
	for name, content := range map[string]string{"keys": profile, "marked": "\uFEFF" + profile, "token": "identity"} {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}
	for name, c := range map[string]struct{ variables, wantErr string }{
		"static":       {"AWS_ACCESS_KEY_ID=" + accessKey + " AWS_SECRET_ACCESS_KEY=" + secretKey, ""},
		"profile":      {"AWS_PROFILE=backup AWS_SHARED_CREDENTIALS_FILE=keys", ""},
		"web-identity": {"AWS_WEB_IDENTITY_TOKEN_FILE=token AWS_ROLE_ARN=arn:aws:iam::1:role/backup", ""},
		"marked":       {"AWS_PROFILE=backup AWS_SHARED_CREDENTIALS_FILE=marked", "byte order mark"},
		"none":         {"", "the request was anonymous"},
	} {
		location := fmt.Sprintf("s3://%s/%s?endpoint=http://%s&region=%s", bucket, name, s.addr, region)
		cmd := exec.Command(harness.Binary(t), "backup", "create", location, "--url", node.URL())
		cmd.Dir = dir
		cmd.Env = append(strings.Fields(c.variables), "HOME="+dir, "AWS_EC2_METADATA_DISABLED=true", "AWS_ENDPOINT_URL_STS="+tokens.URL)
		out, err := cmd.CombinedOutput()
		isStored := len(s.list(name+"/")) > 0
		if wantsBackup := c.wantErr == ""; (err == nil) != wantsBackup || isStored != wantsBackup || !strings.Contains(string(out), c.wantErr) {
			t.Errorf("%s: got %s, %v, and a backup: %t; want the error %q", name, out, err, isStored, c.wantErr)
		}
	}
}
