package main

import (
	"bytes"
	"context"
	"errors"
	"net/http/httptest"
	"strings"
	"testing"

	"mainstem/auth"
	"mainstem/cluster"
	"mainstem/cmd/mainstem/cli"
	"mainstem/httpapi/adminapi"
	"mainstem/httpapi/adminapi/wire"
)

// operatedFake is an adminapi.Cluster that records the requested changes.
type operatedFake struct {
	asked []string
	err   error
}

func (f *operatedFake) Status(context.Context) cluster.Status {
	return cluster.Status{Members: []cluster.Member{{NodeID: "a", Leader: true, Voter: true}}}
}
func (f *operatedFake) note(what string) error {
	f.asked = append(f.asked, what)
	return f.err
}
func (f *operatedFake) Remove(_ context.Context, id string) error   { return f.note("remove " + id) }
func (f *operatedFake) Transfer(_ context.Context, to string) error { return f.note("transfer " + to) }
func (f *operatedFake) Join(_ context.Context, addr string) error   { return f.note("join " + addr) }

func (*operatedFake) CheckSplit() error                   { return nil }
func (f *operatedFake) WaitCurrent(context.Context) error { return f.err }

// serveAdminAPI serves an admin API until the test ends. It returns the URL, and the environment with the
// admin token for commands.
func serveAdminAPI(t *testing.T, cfg adminapi.Config) (url string, environ []string) {
	t.Helper()
	const token = "admin-token-of-this-test"
	cfg.Guard.Token = &adminapi.Token{}
	if err := cfg.Guard.Token.Configure([]string{token}); err != nil {
		t.Fatal(err)
	}
	cfg.Guard.Clients = &auth.Authenticator{AdminToken: cfg.Guard.Token}
	api, err := adminapi.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(api)
	t.Cleanup(server.Close)
	return server.URL, []string{wire.TokenVariable + "=" + token}
}

func TestOperatorCommandsReachTheNode(t *testing.T) {
	for name, c := range map[string]struct {
		args  []string
		asked string
		out   string
	}{
		"remove":            {[]string{"remove", "n3"}, "remove n3", "removed n3"},
		"remove, odd name":  {[]string{"remove", "a b/c"}, "remove a b/c", "removed a b/c"},
		"transfer":          {[]string{"transfer-leader"}, "transfer ", "leadership transferred"},
		"transfer to a one": {[]string{"transfer-leader", "n2"}, "transfer n2", "leadership transferred"},
		"join":              {[]string{"join", "10.0.0.1:4439"}, "join 10.0.0.1:4439", "joined"},
		"join as JSON":      {[]string{"join", "10.0.0.1:4439", "--json"}, "join 10.0.0.1:4439", `{"done":true}`},
		"scale-down":        {[]string{"scale-down", "--prefix", "x-", "--to", "1"}, "", "there is no member x-1 or above"},
	} {
		t.Run(name, func(t *testing.T) {
			f := &operatedFake{}
			url, environ := serveAdminAPI(t, adminapi.Config{Cluster: f})
			var out, errs bytes.Buffer
			code := run(t.Context(), cli.Invocation{Args: append([]string{"cluster"}, c.args...),
				Environ: append(environ, "DS_URL="+url), Stdout: &out, Stderr: &errs})
			if code != 0 || !strings.Contains(out.String(), c.out) || strings.Join(f.asked, "; ") != c.asked {
				t.Fatalf("got exit code %d, %q, %q, asked %q", code, out.String(), errs.String(), f.asked)
			}
		})
	}
}

func TestOperatorCommandsPrintErrors(t *testing.T) {
	for name, c := range map[string]struct {
		args []string
		err  error
		want string
	}{
		"unknown outcome":  {[]string{"remove", "n3"}, cluster.ErrOutcomeUnknown, "outcome unknown"},
		"no leader":        {[]string{"transfer-leader"}, cluster.ErrNoLeader, "no leader"},
		"something broken": {[]string{"remove", "n3"}, errors.New("the disk is full"), "the disk is full"},
		"not an address":   {[]string{"join", "here"}, nil, "HOST:PORT"},
		"no node":          {[]string{"remove"}, nil, "usage: mainstem cluster remove NODE-ID"},
	} {
		t.Run(name, func(t *testing.T) {
			url, environ := serveAdminAPI(t, adminapi.Config{Cluster: &operatedFake{err: c.err}})
			var out, errs bytes.Buffer
			code := run(t.Context(), cli.Invocation{Args: append([]string{"cluster", "--url", url}, c.args...),
				Environ: environ, Stdout: &out, Stderr: &errs})
			if code != 1 || !strings.Contains(errs.String(), c.want) {
				t.Fatalf("got exit code %d and %q, want %q", code, errs.String(), c.want)
			}
		})
	}
}
