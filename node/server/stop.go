package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"time"

	"mainstem/internal/closers"
	"mainstem/node"
)

// The shutdown timeout limits the whole stop. These are the parts of it after which a step is aborted; the
// rest is for closing the node.
const (
	quorumShare   = 0.6 // until the other nodes have a quorum without this one
	requestsShare = 0.8 // until the requests have ended
)

const (
	// lingerTime is the time in which a connection that was accepted last can send its first request.
	lingerTime         = 500 * time.Millisecond
	lingerPollInterval = 5 * time.Millisecond
)

// stop ends the service without interrupting clients: leadership and clients move to other nodes, and the
// last requests end. Then the ports are closed.
func (s *server) stop() error {
	timeout := s.cfg.Server.ShutdownTimeout
	ctx, cancel := context.WithTimeout(context.Background(), share(timeout, requestsShare))
	defer cancel()
	if s.node != nil {
		s.log.Info("stopping", "node", s.cfg.Cluster.NodeID, "within", timeout)
		s.node.Drain(ctx, share(timeout, quorumShare), s.cfg.Server.DrainSpread)
	}
	if s.admin != nil {
		s.admin.Stop()
	}
	if err := s.closeClientPort(ctx); err != nil {
		s.log.Warn("the shutdown timeout interrupted requests", "err", err)
	}
	if s.ports.admin != nil { // last, so that operators can examine a stop that hangs
		_ = s.ports.admin.listener.Close()
		_ = s.ports.admin.server.Close()
	}
	if s.node != nil {
		s.node.Engine.Stop() // Parts that are closed before the node use the database too.
	}
	return nil
}

func share(d time.Duration, part float64) time.Duration { return time.Duration(float64(d) * part) }

// closeClientPort closes the port, waits until all accepted requests are answered, and closes the
// connections.
func (s *server) closeClientPort(ctx context.Context) error {
	port := s.ports.clients
	_ = port.listener.Close() // serve returns then
	for end := time.Now().Add(lingerTime); port.listener.Active() > 0 && time.Now().Before(end) && ctx.Err() == nil; {
		time.Sleep(lingerPollInterval)
	}
	fastErr := make(chan error, 1)
	go func() { fastErr <- s.ports.fastPath.Shutdown(ctx) }()
	err := port.server.Shutdown(ctx)
	if errors.Is(err, net.ErrClosed) { // the listener was closed above
		err = nil
	}
	if err != nil {
		err = errors.Join(err, port.server.Close())
	}
	if s.node != nil {
		err = errors.Join(err, s.node.Streams.Close(ctx))
	}
	return errors.Join(<-fastErr, err)
}

// close closes everything that was opened, in reverse order, and returns an error if this takes longer than
// until the deadline. The process then ends as in a crash, which loses no acknowledged data. A zero deadline
// means no limit.
func (s *server) close(deadline time.Time) error {
	if deadline.IsZero() {
		return s.opened.Close()
	}
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	defer cancel()
	if s.node != nil {
		ctx, cancel = s.node.UntilStuck(ctx)
		defer cancel()
	}
	err := s.opened.CloseUntil(ctx)
	if hang := (*closers.HangError)(nil); errors.As(err, &hang) {
		err = s.abandon(hang)
	}
	if err == nil && s.node != nil {
		s.log.Info("stopped", "node", s.cfg.Cluster.NodeID)
	}
	return err
}

// abandon reports a close for which the process does not wait. A full disk is no failure of the stop.
func (s *server) abandon(hang *closers.HangError) error {
	s.isAbandoned.Store(true)
	if errors.Is(hang, node.ErrStuck) {
		s.log.Warn("the disk is full, so the node stops without closing its data; the next start applies the log again",
			"part", hang.Part)
		return nil
	}
	timeout := s.cfg.Server.ShutdownTimeout
	s.log.Error("the stop has timed out", "part", hang.Part, "timeout", timeout)
	return fmt.Errorf("the node was not closed within --shutdown-timeout %s, because the part %q hangs; "+
		"acknowledged data is stored on disk", timeout, hang.Part)
}

// exit ends the process after an error that leaves data in an unknown state. It closes nothing, because
// this could write more: the next start recovers from the state on disk as after a crash. After Run has returned, its
// caller decides about the process and the directory, so only the goroutine ends.
func (s *server) exit(err error) {
	if s.isAbandoned.Load() {
		runtime.Goexit()
	}
	s.log.Error("storage failed; the process ends",
		"err", adviseRecovery(err, s.cfg.Storage.DataDir))
	if s.queue != nil {
		s.queue.Flush()
	}
	if member := s.member.Load(); member != nil {
		member.AnnounceFailure(s.cfg.Redactor().Replace(err.Error()))
	}
	os.Exit(1)
}
