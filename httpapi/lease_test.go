package httpapi_test

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/httpapi"
	"mainstem/stream"
)

const leasedPath = "/v1/stream/a"

func TestLeaseHeaders(t *testing.T) {
	s := newNode(t).serve(httpapi.Config{})
	do(s, "PUT", leasedPath, "", "Content-Type", "application/json", "Stream-Lease", "30", "Stream-Will", `{"end":1}`).
		want(t, 201, "Stream-Lease", "30")
	do(s, "POST", leasedPath, "", "Stream-Lease", "20").want(t, 204, "Stream-Lease", "20")
	do(s, "POST", leasedPath, "").want(t, 400)
	for _, invalid := range [][]string{
		{"Stream-Lease", "-1"},
		{"Stream-Lease", "1.5"},
		{"Stream-Lease", "86401"},
		{"Stream-Will", "1"},
		{"Stream-Lease", "0", "Stream-Will", "1"},
		{"Stream-Lease", "5", "Stream-Will", "{"},
		{"Stream-Lease", "5", "Stream-Will", "[]"},
		{"Stream-Lease", "5", "Stream-Will", `"é"`},
		{"Stream-Lease", "5", "Stream-Will", strings.Repeat("1", stream.WillBytesMax+1)},
	} {
		invalid = append(invalid, "Content-Type", "application/json")
		do(s, "POST", leasedPath, "1", invalid...).want(t, 400)
		do(s, "PUT", leasedPath+"2", "", invalid...).want(t, 400)
		do(s, "HEAD", leasedPath, "", invalid...).want(t, 200, "Stream-Lease", "20")
	}
	if listing := do(s, "GET", "/v1/streams", "").text(); !strings.Contains(listing, `"lease_seconds":20`) {
		t.Fatalf("the listing is %s", listing)
	}
	do(s, "POST", leasedPath, "", "Stream-Lease", "0").want(t, 204, "Stream-Lease", "0")
	do(s, "HEAD", leasedPath, "").want(t, 200, "Stream-Lease", "")
}

func TestALeaseNeedsThePermissionToClose(t *testing.T) {
	for scopes, want := range map[string]int{"create": 403, "create,append": 201} {
		authenticator, key := authenticatorWith(t, strings.Split(scopes, ","), "**")
		s := newNode(t).serve(httpapi.Config{Authenticator: authenticator})
		do(s, "PUT", leasedPath, "", "Authorization", key, "Stream-Lease", "5").want(t, want)
	}
}

func TestOnlyWritersRenewALeaseWithRejectedAppends(t *testing.T) {
	for name, c := range map[string]struct {
		scope  string
		cfg    httpapi.Config
		status int
		renews bool
	}{
		"large body":         {"append", httpapi.Config{BodyBytesMax: 1}, 413, true},
		"rate":               {"append", httpapi.Config{ClientRequestsPerSecond: 1}, 429, true},
		"rate of a reader":   {"read", httpapi.Config{ClientRequestsPerSecond: 1}, 429, false},
		"wrong content type": {"append", httpapi.Config{}, 409, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t)
				n.apply(true, stream.Create{Name: "a", Lease: &stream.LeaseRequest{Seconds: 5}})
				var key string
				c.cfg.Authenticator, key = authenticatorWith(t, []string{c.scope}, "**")
				s := n.serve(c.cfg)
				defer run(s)()
				var last *response
				for range 50 {
					last = do(s, "POST", leasedPath, "xx", "Authorization", key, "Content-Type", "text/plain")
				}
				last.want(t, c.status)
				time.Sleep(time.Second)
				want := uint64(1)
				if c.renews {
					want++ // All requests share one renewal.
				}
				wantLeaseNumber(t, n, want)
			})
		})
	}
}

func TestAServiceThatDeniesClosingPermitsOnlyHeartbeats(t *testing.T) {
	n := newNode(t)
	n.apply(true, stream.Create{Name: "a", Lease: &stream.LeaseRequest{Seconds: 60}})
	s := serveWithDenyRules(t, n)
	do(s, "POST", leasedPath, "", "Stream-Lease", "60").want(t, 204)
	do(s, "POST", leasedPath, "", "Stream-Lease", "1").want(t, 403)
	do(s, "PUT", leasedPath+"2", "", "Stream-Lease", "1").want(t, 403)
}

// wantLeaseNumber checks the number of the only lease. It starts at 1, and each renewal without data adds 1.
func wantLeaseNumber(t *testing.T, n *testNode, want uint64) {
	t.Helper()
	var got uint64
	err := n.List("", "", func(_ stream.Name, s *stream.State) bool { got = s.Lease.Number; return true })
	if err != nil || got != want {
		t.Fatalf("the lease has the number %d, want %d; error %v", got, want, err)
	}
}

// leaseWriter returns the headers of the first append of a producer in an epoch.
func leaseWriter(epoch string, more ...string) []string {
	return append(more, "Content-Type", "text/plain", "Producer-Id", "p", "Producer-Epoch", epoch, "Producer-Seq", "0")
}

// newLeasedNode returns a node with a lease of 5 seconds whose writer has the epoch 2.
func newLeasedNode(t *testing.T) *testNode {
	n := newNode(t)
	n.apply(true, create("a", "text/plain", "x"))
	do(n.serve(httpapi.Config{}), "POST", leasedPath, "x", leaseWriter("2", "Stream-Lease", "5")...).want(t, 200)
	return n
}

func TestAFencedProducerDoesNotRenewALease(t *testing.T) {
	for status, cfg := range map[int]httpapi.Config{
		413: {BodyBytesMax: 1}, 429: {BodyBytesMax: 1, ClientRequestsPerSecond: 1},
	} {
		for epoch, want := range map[string]uint64{"1": 1, "invalid": 1, "2": 2, "3": 2} {
			synctest.Test(t, func(t *testing.T) {
				n := newLeasedNode(t)
				s := n.serve(cfg)
				defer run(s)()
				for range 50 {
					do(s, "POST", leasedPath, "xx", leaseWriter(epoch)...)
				}
				do(s, "POST", leasedPath, "xx", leaseWriter("1")...).want(t, status)
				time.Sleep(time.Second)
				wantLeaseNumber(t, n, want)
			})
		}
	}
}

func TestAnAppendThatDoesNotReachTheLogRenewsALease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newLeasedNode(t)
		s := n.serve(httpapi.Config{})
		n.submitErr = errors.New("the leader has reached its limit for forwarded batches")
		do(s, "POST", leasedPath, "x", leaseWriter("3")...).want(t, 503)
		n.submitErr = nil
		defer run(s)()
		time.Sleep(time.Second)
		wantLeaseNumber(t, n, 2)
	})
}

func TestASlowUploadRenewsALeaseWhileBytesArrive(t *testing.T) {
	for epoch, want := range map[string]uint64{"1": 1, "3": 4} {
		synctest.Test(t, func(t *testing.T) {
			n := newLeasedNode(t)
			s := n.serve(httpapi.Config{})
			defer run(s)()
			body, sender := io.Pipe()
			defer synctest.Wait()
			defer sender.Close()
			r := request("POST", leasedPath, "", leaseWriter(epoch)...)
			r.Body, r.ContentLength = body, 100
			go doRequest(s, r)
			for range 4 {
				if _, err := io.WriteString(sender, "x"); err != nil {
					t.Fatal(err)
				}
				time.Sleep(3 * time.Second)
			}
			wantLeaseNumber(t, n, want)
		})
	}
}

func TestResponsesShowTheEffectiveLease(t *testing.T) {
	s := newLaggingNode(t).serve(httpapi.Config{})
	do(s, "PUT", leasedPath, "", "Content-Type", "text/plain", "Stream-Lease", "5").want(t, 201, "Stream-Lease", "5")
	do(s, "PUT", leasedPath, "", "Content-Type", "text/plain", "Stream-Lease", "6").want(t, 200, "Stream-Lease", "5")
	do(s, "POST", leasedPath, "x", leaseWriter("1", "Stream-Lease", "7")...).want(t, 200, "Stream-Lease", "7")
	do(s, "POST", leasedPath, "x", leaseWriter("1", "Stream-Lease", "8")...).want(t, 204, "Stream-Lease", "7")
	do(s, "POST", leasedPath, "", "Stream-Closed", "true", "Stream-Lease", "7").want(t, 204, "Stream-Lease", "0")
	do(s, "PUT", leasedPath+"2", "").want(t, 201, "Stream-Lease", "")
	do(s, "PUT", leasedPath+"2", "", "Stream-Lease", "5").want(t, 200, "Stream-Lease", "0")
}

func TestTheWillHasTheLimitOfABody(t *testing.T) {
	s := newNode(t).serve(httpapi.Config{BodyBytesMax: 3})
	do(s, "PUT", leasedPath, "", "Stream-Lease", "5", "Stream-Will", "1234").want(t, 413)
	do(s, "PUT", leasedPath, "abc", "Stream-Lease", "5", "Stream-Will", "123").want(t, 201)
	do(s, "POST", leasedPath, "", "Stream-Lease", "5", "Stream-Will", "1234").want(t, 413)
}
