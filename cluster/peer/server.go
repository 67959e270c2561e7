package peer

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"mainstem/internal/tasks"
)

// Status codes of a response.
const (
	statusOK       byte = iota
	statusNoEffect      // the request had no effect and can be repeated; the body is the reason
	statusUnknown       // the request may have had an effect
	statusRefused       // see Refusal; the body is the reason
	statusGoAway        // the last frame of a connection; requests with a higher ID were not read
)

const (
	// servedMax limits the requests of one connection that are served at the same time.
	servedMax = 64
	// lingerTimeout limits how long a node that stops waits until the caller closes the connection.
	lingerTimeout = 500 * time.Millisecond
)

// serverConn serves the requests of one connection.
type serverConn struct {
	conn     net.Conn
	member   bool // the caller is a member
	handler  Handler
	writing  tasks.Mutex // held while a frame is written
	lastRead uint64      // ID of the last request
}

// serve serves requests until the connection ends or draining is closed. It returns after it has
// written all responses.
func (s *serverConn) serve(ctx context.Context, draining <-chan struct{}) {
	var serving sync.WaitGroup
	defer s.conn.Close()
	defer s.goAway(draining)
	defer serving.Wait()
	stop := make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() {
		select {
		case <-draining:
			s.conn.SetReadDeadline(time.Unix(1, 0))
		case <-stop:
		}
	})
	defer watching.Wait()
	defer close(stop)

	slots := make(chan struct{}, servedMax)
	for {
		request, err := readFrame(s.conn)
		if err != nil {
			return
		}
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
			return
		}
		s.lastRead = request.id
		serving.Go(func() {
			s.respond(ctx, request)
			<-slots
		})
	}
}

func (s *serverConn) respond(ctx context.Context, request frame) {
	body, err := s.handler.Serve(ctx, Request{Method: request.code, Body: request.body, FromMember: s.member})
	response := frame{id: request.id}
	response.code, response.body = encodeResult(body, err)
	if s.write(response) != nil {
		s.conn.Close() // ends the loop that reads requests
	}
}

func (s *serverConn) write(f frame) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	s.conn.SetWriteDeadline(time.Now().Add(writeTimeout))
	return writeFrame(s.conn, f)
}

// goAway reports the last request that was read, if this node stops. It then waits for the caller
// to close the connection: if this node closed a connection with unread data, the caller could lose
// responses.
func (s *serverConn) goAway(draining <-chan struct{}) {
	if !tasks.IsClosed(draining) {
		return // the connection is broken
	}
	if s.write(frame{id: s.lastRead, code: statusGoAway}) != nil {
		return
	}
	s.conn.SetReadDeadline(time.Now().Add(lingerTimeout))
	_, _ = io.Copy(io.Discard, s.conn)
}

// encodeResult returns the status code and the body for the result of a Handler.
func encodeResult(body []byte, err error) (byte, []byte) {
	var refusal *Refusal
	switch {
	case err == nil:
		return statusOK, body
	case errors.As(err, &refusal):
		return statusRefused, []byte(refusal.Reason)
	case HadNoEffect(err):
		return statusNoEffect, []byte(err.Error())
	}
	return statusUnknown, nil
}

// decodeResult returns the result of the Handler that sent f.
func decodeResult(f frame) ([]byte, error) {
	switch f.code {
	case statusOK:
		return f.body, nil
	case statusNoEffect:
		return nil, NoEffect(errors.New(string(f.body)))
	case statusRefused:
		return nil, &Refusal{string(f.body)}
	}
	return nil, ErrOutcomeUnknown
}
