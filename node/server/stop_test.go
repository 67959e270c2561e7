package server

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/internal/closers"
)

func TestAStopThatTimesOutNamesThePartThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		s, release := newServer(Config{LogTo: &log}), make(chan struct{})
		defer close(release)
		var inner closers.Stack
		inner.Push("database", func() error { return nil })
		inner.Push("raft log", func() error { <-release; return nil })
		inner.Push("monitor", func() error { return nil })
		s.opened.PushWhole("storage", &inner)
		s.opened.Push("node", func() error { return nil })
		err := s.close(time.Now().Add(time.Minute))
		const want = `"storage: raft log"`
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(log.String(), want) {
			t.Fatalf("got the error %v and the log %q, want %s in both", err, log.String(), want)
		}
	})
}

func TestAFailureAfterAnAbandonedCloseEndsOnlyItsGoroutine(t *testing.T) {
	s, release := newServer(Config{LogTo: io.Discard}), make(chan struct{})
	defer close(release)
	s.opened.Push("hung part", func() error { <-release; return nil })
	if err := s.close(time.Now()); err == nil {
		t.Fatal("a hung close has no error")
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		s.exit(errors.New("the directory is gone"))
		t.Error("exit has returned")
	}()
	<-ended
}
