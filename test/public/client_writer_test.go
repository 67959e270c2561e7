package public

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/client"
)

// transportFunc responds with a status, or fails.
type transportFunc func(*http.Request) (int, error)

// RoundTrip turns an *Error into a response with a problem document.
func (f transportFunc) RoundTrip(r *http.Request) (*http.Response, error) {
	status, err := f(r)
	if e, ok := err.(*client.Error); ok {
		w := httptest.NewRecorder()
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(e.Status)
		err = json.NewEncoder(w).Encode(e)
		return w.Result(), err
	}
	if err != nil {
		return nil, err
	}
	return &http.Response{StatusCode: status, Header: http.Header{}, Body: http.NoBody, Request: r}, nil
}

func (f transportFunc) client(t *testing.T, cfg client.Config) *client.Client {
	t.Helper()
	cfg.URL, cfg.HTTPClient = "http://server/v1/stream", &http.Client{Transport: f}
	c, err := client.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestAWriterRenewsItsLeaseAlsoIfARequestHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var leases []string
		renewedAt := time.Now()
		c := transportFunc(func(r *http.Request) (int, error) {
			if leases = append(leases, r.Header.Get("Stream-Lease")); len(leases) == 3 {
				<-r.Context().Done()
				return 0, r.Context().Err()
			}
			if silence := time.Since(renewedAt); silence >= 2*time.Second {
				t.Errorf("the lease was not renewed for %s", silence)
			}
			renewedAt = time.Now()
			return http.StatusCreated, nil
		}).client(t, client.Config{})
		w, err := c.NewWriter(t.Context(), "s", client.WriterOptions{Lease: 2 * time.Second})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if err := w.Release(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if got := slices.Compact(leases); !slices.Equal(got, []string{"2", "0"}) {
			t.Fatalf("got the leases %q, want heartbeats and then the release", got)
		}
	})
}

func TestWriteWaitsWhileTheBacklogIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		respond := make(chan struct{})
		c := transportFunc(func(r *http.Request) (int, error) {
			if r.Method == http.MethodPut {
				return http.StatusCreated, nil
			}
			<-respond
			return http.StatusNotFound, nil
		}).client(t, client.Config{})
		w, err := c.NewWriter(t.Context(), "s", client.WriterOptions{})
		if err != nil {
			t.Fatal(err)
		}
		accepted := 0
		go func() {
			synctest.Wait()
			close(respond)
		}()
		for ; err == nil; accepted++ {
			err = w.Write(strings.Repeat("x", 256<<10)) // a quarter of the backlog
		}
		if _, flushErr := w.Flush(); accepted != 5 || !errors.Is(err, client.ErrNotFound) || !errors.Is(flushErr, client.ErrNotFound) {
			t.Fatalf("got %d calls, %v and %v; want the fifth to fail with the response", accepted, err, flushErr)
		}
	})
}
