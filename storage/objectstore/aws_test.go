package objectstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"regexp"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const (
	testLocation = "s3://bucket/p?endpoint=store.test&region=r"
	defaultKeys  = "[default]\naws_access_key_id = file\naws_secret_access_key = MARKED\n"
)

var signedBy = regexp.MustCompile(`Credential=(.*?)/\d{8}/([^/]*)/`)

// signerOf returns the key ID and the region in the signature of a request.
func signerOf(r *http.Request) (key, region string) {
	if m := signedBy.FindStringSubmatch(r.Header.Get("Authorization")); m != nil {
		return m[1], m[2]
	}
	return "anonymous", ""
}

// serveAWS plays the store, STS, the agent of a container and the metadata service. An object contains
// the ID of the key that reads it. The ID of a temporary key describes how it was requested.
func serveAWS(w http.ResponseWriter, r *http.Request) {
	key, _ := signerOf(r)
	expiry := time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
	switch action := r.FormValue("Action"); {
	case r.Host == "store.test" && key == "anonymous" && strings.Contains(r.URL.Path, "private"):
		reject(w, http.StatusForbidden, "AccessDenied")
	case r.Host == "store.test":
		w.Header().Set("Last-Modified", "Mon, 02 Jan 2006 15:04:05 GMT")
		io.WriteString(w, key+r.Header.Get("X-Amz-Security-Token"))
	case r.Host == "sts.test" && r.FormValue("RoleArn") != "denied":
		fmt.Fprintf(w, `<%[1]sResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><%[1]sResult><Credentials>`+
			`<AccessKeyId>%s(%s)</AccessKeyId><SecretAccessKey>MARKED</SecretAccessKey><SessionToken></SessionToken><Expiration>%s</Expiration>`+
			`</Credentials></%[1]sResult></%[1]sResponse>`, action, r.FormValue("RoleArn")+r.FormValue("ExternalId"),
			cmp.Or(r.FormValue("WebIdentityToken"), key), expiry)
	case r.Host == "metadata.test" && r.Method == http.MethodPut:
		w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "60")
		io.WriteString(w, "session")
	case r.Host == "metadata.test" && strings.HasSuffix(r.URL.Path, "/"):
		io.WriteString(w, "role")
	case r.Host == "metadata.test" || r.Host == "127.0.0.1:1":
		fmt.Fprintf(w, `{"Code":"Success","AccessKeyId":%q,"SecretAccessKey":"MARKED","Expiration":%q}`, r.Host, expiry)
	default:
		reject(w, http.StatusForbidden, "AccessDenied")
	}
}

// setUpAWS sets variables of the form NAME=VALUE, and writes the files of the AWS tools.
func setUpAWS(t *testing.T, variables, config, credentials string) {
	t.Chdir(t.TempDir())
	for name, content := range map[string]string{"config": config, "credentials": credentials, "token": "jwt",
		"print keys": "#!/bin/sh\necho '{\"Version\":1,\"AccessKeyId\":\"process'$1'\",\"SecretAccessKey\":\"MARKED\"}'"} {
		if err := os.WriteFile(name, []byte(content), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for entry := range strings.FieldsSeq("AWS_CONFIG_FILE=config AWS_SHARED_CREDENTIALS_FILE=credentials " +
		"AWS_ENDPOINT_URL_STS=https://sts.test AWS_EC2_METADATA_SERVICE_ENDPOINT=http://metadata.test/ " + variables) {
		name, value, _ := strings.Cut(entry, "=")
		t.Setenv(name, value)
	}
}

func TestTheChainFindsCredentialsOrNamesItsError(t *testing.T) {
	const keys, metadata = "AWS_ACCESS_KEY_ID=env AWS_SECRET_ACCESS_KEY=MARKED", "AWS_EC2_METADATA_DISABLED="
	const role = "[profile p]\nrole_arn = r\n"
	for name, c := range map[string]struct{ variables, config, credentials, want, wantErr string }{
		"nothing":                       {want: "anonymous"},
		"no role":                       {variables: metadata + " AWS_EC2_METADATA_SERVICE_ENDPOINT=http://other.test", want: "anonymous"},
		"variables":                     {variables: keys + " AWS_SESSION_TOKEN=+token", credentials: defaultKeys, want: "env+token"},
		"old variables":                 {variables: "AWS_ACCESS_KEY=old AWS_SECRET_KEY=MARKED", want: "old"},
		"unused broken file":            {variables: keys + " AWS_PROFILE=x", config: "MARKED", want: "env"},
		"file":                          {variables: metadata, credentials: defaultKeys, want: "file"},
		"CRLF":                          {credentials: strings.ReplaceAll(defaultKeys, "\n", "\r\n"), want: "file"},
		"web identity before a profile": {variables: "AWS_WEB_IDENTITY_TOKEN_FILE=token AWS_ROLE_ARN=w", credentials: defaultKeys, want: "w(jwt)"},
		"role": {variables: "AWS_PROFILE=p", config: role + "source_profile = default\nexternal_id = +id",
			credentials: defaultKeys, want: "r+id(file)"},
		"two roles": {variables: "AWS_PROFILE=p", credentials: defaultKeys, want: "r(q(file))",
			config: role + "source_profile = q\n[profile q]\nrole_arn = q\nsource_profile = default"},
		"own source": {config: "[default]\nrole_arn = r\nsource_profile = default", credentials: defaultKeys, want: "r(file)"},
		"role of the machine": {variables: "AWS_PROFILE=p " + metadata, config: role + "credential_source = Ec2InstanceMetadata",
			want: "r(metadata.test)"},
		"web identity":            {variables: "AWS_WEB_IDENTITY_TOKEN_FILE=token AWS_ROLE_ARN=w", want: "w(jwt)"},
		"web identity in profile": {variables: "AWS_PROFILE=p", config: role + "web_identity_token_file = token", want: "r(jwt)"},
		"container":               {variables: "AWS_CONTAINER_CREDENTIALS_FULL_URI=http://127.0.0.1:1/", want: "127.0.0.1:1"},
		"metadata":                {variables: metadata, config: "[default]\nregion = x", want: "metadata.test"},
		"process":                 {config: "[default]\ncredential_process = \"./print keys\" 1", want: "process1"},
		"special characters":      {credentials: strings.Replace(defaultKeys, "file", `a#b;c\`, 1), want: `a#b;c\`},
		"comment and quotes":      {credentials: strings.Replace(defaultKeys, "file", "\"file\"\t# old", 1), want: "file"},
		"tilde":                   {variables: "HOME=. USERPROFILE=. AWS_SHARED_CREDENTIALS_FILE=~/credentials", credentials: defaultKeys, want: "file"},

		"half a key":      {variables: "AWS_SECRET_ACCESS_KEY=MARKED", wantErr: "only one of AWS_ACCESS_KEY_ID"},
		"half a profile":  {variables: metadata, credentials: "[default]\naws_secret_access_key = MARKED", wantErr: "partial credentials"},
		"missing profile": {variables: "AWS_PROFILE=x " + metadata, credentials: defaultKeys, wantErr: "profile, x"},
		"unreadable file": {variables: "AWS_CONFIG_FILE=. " + metadata, wantErr: "AWS_CONFIG_FILE: "},
		"Notepad":         {variables: metadata, credentials: "\uFEFF" + defaultKeys, wantErr: "credentials is not plain UTF-8"},
		"joined files":    {variables: metadata, credentials: "[p]\n\uFEFF" + defaultKeys, wantErr: "is not plain UTF-8"},
		"CR":              {variables: metadata, credentials: strings.ReplaceAll(defaultKeys, "\n", "\r"), wantErr: "is not plain UTF-8"},
		"PowerShell": {variables: metadata, config: "\xff\xfe" + strings.Join(strings.Split(defaultKeys, ""), "\x00") + "\x00",
			wantErr: "config is not plain UTF-8"},
		"denied role":      {config: "[default]\nrole_arn = denied\nsource_profile = default", credentials: defaultKeys, wantErr: "AssumeRole"},
		"no source role":   {variables: "AWS_PROFILE=p", config: role + "credential_source = Ec2InstanceMetadata", wantErr: "IMDS"},
		"missing token":    {variables: "AWS_WEB_IDENTITY_TOKEN_FILE=gone AWS_ROLE_ARN=w", wantErr: "open gone"},
		"denied container": {variables: "AWS_CONTAINER_CREDENTIALS_FULL_URI=http://127.0.0.1:2/", wantErr: "failed to load credentials"},
		"wrong process":    {config: "[default]\ncredential_process = echo MARKED", wantErr: "has printed no JSON"},
		"no sign-on": {variables: "HOME=. USERPROFILE=.", wantErr: "SSO",
			config: "[default]\nsso_start_url = https://sso.test\nsso_region = r\nsso_account_id = 1\nsso_role_name = r"},
	} {
		t.Run(name, func(t *testing.T) {
			if strings.Contains(name, "process") && runtime.GOOS == "windows" {
				t.Skip("the program is a shell script")
			}
			setUpAWS(t, c.variables, c.config, c.credentials)
			got, err := readObject(t.Context(), openInMemory(t, testLocation, serveAWS))
			if text := fmt.Sprint(err); got != c.want || !strings.Contains(text, c.wantErr) || strings.Contains(text, "MARKED") ||
				errors.Is(err, fs.ErrNotExist) {
				t.Fatalf("got %q, %v, want %q, %q", got, err, c.want, c.wantErr)
			}
		})
	}
}

// Keys in variables do not make the file irrelevant: without its endpoint, the data would go to Amazon S3.
func TestAnUnreadableEndpointIsAnError(t *testing.T) {
	setUpAWS(t, "AWS_ACCESS_KEY_ID=env AWS_SECRET_ACCESS_KEY=MARKED", "\uFEFF[default]\nendpoint_url = https://store.test\n", "")
	if _, err := OpenBucket("s3://bucket/p", Config{}); !strings.Contains(fmt.Sprint(err), "byte order mark") {
		t.Fatalf("got %v, want the encoding", err)
	}
}

func TestARoleIsRenewedAndNeverBecomesAnonymous(t *testing.T) {
	setUpAWS(t, "AWS_EC2_METADATA_DISABLED=", "", "")
	synctest.Test(t, func(t *testing.T) {
		var available atomic.Bool
		b := openInMemory(t, strings.Replace(testLocation, "/p", "/private", 1), func(w http.ResponseWriter, r *http.Request) {
			if r.Host != "store.test" && !available.Load() {
				hang(r)
			}
			serveAWS(w, r)
		})
		for _, step := range []struct {
			after     time.Duration
			available bool
			want      string
		}{
			{0, false, "the request was anonymous: no credentials were found (metadata service: "},
			{lookupPause, true, "metadata.test <nil>"},
			{55 * time.Minute, false, "metadata.test <nil>"},
			{10 * time.Minute, false, "get credentials for the object store"},
			{lookupPause, true, "metadata.test <nil>"},
		} {
			time.Sleep(step.after)
			available.Store(step.available)
			if got := fmt.Sprintln(readObject(t.Context(), b)); !strings.Contains(got, step.want) {
				t.Fatalf("got %s, want %s", got, step.want)
			}
		}
	})
}

func TestARequestEndsWhileItsCredentialsAreSearched(t *testing.T) {
	setUpAWS(t, "AWS_WEB_IDENTITY_TOKEN_FILE=token AWS_ROLE_ARN=role", "", "")
	synctest.Test(t, func(t *testing.T) {
		var searches atomic.Int32
		available := make(chan struct{})
		b := openInMemory(t, testLocation, func(w http.ResponseWriter, r *http.Request) {
			if r.Host == "sts.test" {
				searches.Add(1)
				<-available
			}
			serveAWS(w, r)
		})
		for range 2 { // The second request finds a running search.
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if _, err := readObject(ctx, b); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("got %v, want the end of the request", err)
			}
			cancel()
		}
		close(available)
		if got, err := readObject(t.Context(), b); err != nil || searches.Load() != 1 {
			t.Errorf("got %v, %v after %d searches, want the result of the first search", got, err, searches.Load())
		}
	})
}

func TestTheOptionsSelectTheRequest(t *testing.T) {
	const profile = "[default]\nendpoint_url = https://profile.test\nregion = pr\n"
	for _, c := range []struct{ location, variables, config, want string }{
		{"s3://bucket/p?endpoint=a.test:1/", "", "", "a.test:1/bucket/p/a found"},
		{"s3://bucket/p?endpoint=https://a.test&region=auto", "", "", "a.test/bucket/p/a auto"},
		{"s3://bucket/p?endpoint=https://a.test/v1/s3/", "", "", "a.test/v1/s3/bucket/p/a found"},
		{"s3://bucket/p?endpoint=a.test&addressing_style=virtual", "", "", "bucket.a.test/p/a found"},
		{"s3://bucket/p?endpoint=a.test", "AWS_ENDPOINT_URL=https://b.test AWS_REGION=x", profile, "a.test/bucket/p/a found"},
		{"s3://bucket/p", "AWS_ENDPOINT_URL=https://b.test AWS_REGION=x", "", "b.test/bucket/p/a x"},
		{"s3://bucket/p", "AWS_ENDPOINT_URL=https://b.test AWS_ENDPOINT_URL_S3=https://c.test", "", "c.test/bucket/p/a found"},
		{"s3://bucket/p", "", profile, "profile.test/bucket/p/a pr"},
		{"s3://bucket/p", "", profile + "services = s\n[services s]\ns3 =\n  endpoint_url = https://s.test", "s.test/bucket/p/a pr"},
		{"s3://bucket/p?region=eu-west-1&addressing_style=path", "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=true", profile,
			"s3.dualstack.eu-west-1.amazonaws.com/bucket/p/a eu-west-1"},
		{"gs://bucket/p", "AWS_ENDPOINT_URL=https://b.test", "", "bucket.storage.googleapis.com/p/a found"},
		{testLocation + "&sse=AES256", "", "", "store.test/bucket/p/a r AES256"},
		{testLocation + "&sse=aws:kms", "", "", "store.test/bucket/p/a r aws:kms"},
		{testLocation + "&sse_kms_key_id=alias/k", "", "", "store.test/bucket/p/a r aws:kms alias/k"},
	} {
		t.Run(c.want, func(t *testing.T) {
			setUpAWS(t, c.variables, c.config, defaultKeys)
			var got string
			b := openInMemory(t, c.location, func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Query().Has("location") {
					io.WriteString(w, "<LocationConstraint>found</LocationConstraint>")
					return
				}
				_, region := signerOf(r)
				sse := r.Header.Get("X-Amz-Server-Side-Encryption")
				got = strings.TrimSpace(fmt.Sprintln(r.Host+r.URL.Path, region, sse,
					r.Header.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id")))
				body, _ := io.ReadAll(r.Body)
				if w.Header().Set("X-Amz-Server-Side-Encryption", sse); sse == "aws:kms" { // Its ETag is not the MD5.
					body = []byte("other")
				}
				accept(w, r, body)
			})
			if err := b.Put(t.Context(), "a", []byte(digits)); err != nil || got != c.want {
				t.Fatalf("got %s, %v", got, err)
			}
		})
	}
}
