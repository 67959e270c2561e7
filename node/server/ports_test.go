package server

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/httpapi/connlimit"
	"mainstem/node/settings"
)

func TestAShutdownClosesUnusedConnectionsAndCompletesRequests(t *testing.T) {
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	listener := connlimit.New(tcp, connlimit.Config{Max: 10, ReplaceActive: true, Metrics: prometheus.NewRegistry(), MetricsPrefix: "test"})
	started, release := make(chan struct{}), make(chan struct{})
	server := httpServer(settings.Server{ReadBodyTimeout: time.Hour}, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		close(started)
		<-release
	}), listener, slog.New(slog.DiscardHandler))
	go server.Serve(listener)
	defer server.Close()

	unused, err := net.Dial("tcp", tcp.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer unused.Close()
	answered := make(chan error, 1)
	go func() {
		response, err := http.Get("http://" + tcp.Addr().String())
		if err == nil {
			err = response.Body.Close()
		}
		answered <- err
	}()
	<-started // The server accepts connections in order, so it also has the unused one.

	// With an ended context, net/http does not wait until it would close the connection itself.
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	server.Shutdown(ended)
	unused.SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := unused.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("the unused connection is still open: %v", err)
	}
	close(release)
	if err := <-answered; err != nil {
		t.Errorf("the running request was interrupted: %v", err)
	}
}
