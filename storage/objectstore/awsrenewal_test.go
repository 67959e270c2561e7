package objectstore

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const webIdentity = "AWS_WEB_IDENTITY_TOKEN_FILE=token AWS_ROLE_ARN=role"

func wantRead(t *testing.T, b Bucket, want string) {
	t.Helper()
	if got := fmt.Sprintln(readObject(t.Context(), b)); !strings.Contains(got, want) {
		t.Fatalf("got %s, want %s", got, want)
	}
}

func TestARefusalOfASourceIsRememberedBriefly(t *testing.T) {
	for source, variables := range map[string]string{
		"sts.test": webIdentity, "127.0.0.1:1": "AWS_CONTAINER_CREDENTIALS_FULL_URI=http://127.0.0.1:1/",
		"metadata.test": "AWS_EC2_METADATA_DISABLED=",
	} {
		t.Run(source, func(t *testing.T) {
			setUpAWS(t, variables, "", "")
			synctest.Test(t, func(t *testing.T) {
				var refusals atomic.Int32
				var available atomic.Bool
				b := openInMemory(t, strings.Replace(testLocation, "/p", "/private", 1), func(w http.ResponseWriter, r *http.Request) {
					if r.Host == source && !available.Load() {
						refusals.Add(1)
						reject(w, http.StatusForbidden, "AccessDenied")
						return
					}
					serveAWS(w, r)
				})
				wantRead(t, b, "credentials")
				first := refusals.Load()
				for range 50 {
					wantRead(t, b, "credentials")
				}
				if got := refusals.Load(); got != first || first == 0 {
					t.Fatalf("got %d requests to the source, want the %d of the first read", got, first)
				}
				available.Store(true)
				time.Sleep(lookupPause)
				wantRead(t, b, "<nil>")
			})
		})
	}
}

func TestReadsContinueDuringARenewal(t *testing.T) {
	setUpAWS(t, webIdentity, "", "")
	synctest.Test(t, func(t *testing.T) {
		var searches atomic.Int32
		renewed := make(chan struct{})
		b := openInMemory(t, testLocation, func(w http.ResponseWriter, r *http.Request) {
			if r.Host == "sts.test" && searches.Add(1) > 1 {
				<-renewed
			}
			serveAWS(w, r)
		})
		wantRead(t, b, "role(jwt)")
		if err := os.WriteFile("token", []byte("next"), 0o600); err != nil {
			t.Fatal(err)
		}
		time.Sleep(50 * time.Minute)
		wantRead(t, b, "role(jwt)")
		wantRead(t, b, "role(jwt)")
		close(renewed) // A read that had waited would have let this search time out.
		synctest.Wait()
		wantRead(t, b, "role(next)")
		if got := searches.Load(); got != 2 {
			t.Fatalf("got %d searches, want 2", got)
		}
	})
}

func TestKeysInAFileSurviveItsRewriteUntilTheStoreRejectsThem(t *testing.T) {
	setUpAWS(t, "", "", defaultKeys)
	synctest.Test(t, func(t *testing.T) {
		var revoked atomic.Bool
		b := openInMemory(t, testLocation, func(w http.ResponseWriter, r *http.Request) {
			if key, _ := signerOf(r); key == "rotated" && revoked.Load() {
				reject(w, http.StatusForbidden, "InvalidAccessKeyId")
				return
			}
			serveAWS(w, r)
		})
		for _, step := range [][2]string{{defaultKeys, "file"}, {strings.Replace(defaultKeys, "file", "rotated", 1), "rotated"}, {"", "rotated"}} {
			if err := os.WriteFile("credentials", []byte(step[0]), 0o600); err != nil {
				t.Fatal(err)
			}
			time.Sleep(lookupInterval)
			wantRead(t, b, step[1]+" <nil>")
		}
		revoked.Store(true)
		wantRead(t, b, "InvalidAccessKeyId")
		wantRead(t, b, "no credentials were found")
	})
}

func TestASearchLeavesNoConnectionOpen(t *testing.T) {
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !r.Close {
			t.Error("the search keeps its connection alive")
		}
		reject(w, http.StatusForbidden, "AccessDenied")
	}))
	defer service.Close()
	setUpAWS(t, webIdentity+" AWS_ENDPOINT_URL_STS="+service.URL, "", "")
	if _, err := new(awsChain).keys(t.Context()); !strings.Contains(fmt.Sprint(err), "403") {
		t.Fatalf("got %v, want the refusal", err)
	}
}

func TestTheStoreIsVerifiedWithTheBundleOfTheAWSTools(t *testing.T) {
	store := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Host = "store.test"
		serveAWS(w, r)
	}))
	defer store.Close()
	for name, c := range map[string]struct{ variables, config, want string }{
		"variable":       {variables: "AWS_CA_BUNDLE=ca.pem", want: "file <nil>"},
		"profile":        {config: "[default]\nca_bundle = ca.pem", want: "file <nil>"},
		"none":           {want: "certificate"},
		"missing file":   {variables: "AWS_CA_BUNDLE=gone", want: "AWS_CA_BUNDLE: open gone"},
		"no certificate": {variables: "AWS_CA_BUNDLE=token", want: "token has no certificate"},
	} {
		t.Run(name, func(t *testing.T) {
			setUpAWS(t, c.variables, c.config, defaultKeys)
			bundle := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: store.Certificate().Raw})
			if err := os.WriteFile("ca.pem", bundle, 0o600); err != nil {
				t.Fatal(err)
			}
			b, err := OpenBucket("s3://bucket/p?region=r&endpoint="+store.URL, Config{})
			if err == nil {
				wantRead(t, b, c.want)
			} else if !strings.Contains(err.Error(), c.want) {
				t.Fatalf("got %v, want %s", err, c.want)
			}
		})
	}
}
