package server

import (
	"errors"
	"io"
	"testing"
	"time"
)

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
