package consensus

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"mainstem/internal/tasks"
)

// raftDialTimeout limits the time to open a connection for Raft, including the handshake.
const raftDialTimeout = 4 * time.Second

// streams holds the connections that Raft uses. It implements raft.StreamLayer and
// raft.ServerAddressProvider.
type streams struct {
	nodeID   string
	peers    Peers
	local    string        // address of this node
	incoming chan net.Conn // accepted connections, on their way to Raft
	done     chan struct{} // closed by Close
	once     sync.Once
	serving  tasks.Gate // accepted connections that Raft has not closed

	diskTime func(id string) time.Duration // reports.diskTime; may be nil

	mu      sync.Mutex            // guards the fields below
	blocked bool                  // no new connections
	inbound map[net.Conn]struct{} // accepted connections
	dialled map[net.Conn]struct{}
}

func newStreams(nodeID string, peers Peers, local string) *streams {
	return &streams{
		nodeID: nodeID, peers: peers, local: local, incoming: make(chan net.Conn), done: make(chan struct{}),
		inbound: map[net.Conn]struct{}{}, dialled: map[net.Conn]struct{}{},
	}
}

// serve gives an accepted connection to Raft and returns after Raft has closed it.
func (s *streams) serve(c net.Conn) {
	if !s.serving.Enter() {
		c.Close()
		return
	}
	defer s.serving.Leave()
	tracked, ok := s.track(s.inbound, c)
	if !ok {
		return
	}
	select {
	case s.incoming <- tracked:
	case <-s.done:
		tracked.Close()
	}
	<-tracked.closed
}

// hangUp closes the accepted connections. Members that are alive connect again.
func (s *streams) hangUp() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.inbound {
		c.Close() // Raft gets an error and then closes the trackedConn
	}
}

// block closes all connections and prevents new ones.
func (s *streams) block() {
	s.mu.Lock()
	s.blocked = true
	for c := range s.dialled {
		c.Close()
	}
	s.mu.Unlock()
	s.hangUp()
}

// Accept implements net.Listener.
func (s *streams) Accept() (net.Conn, error) {
	select {
	case c := <-s.incoming:
		return c, nil
	case <-s.done:
		return nil, net.ErrClosed
	}
}

// Addr implements net.Listener.
func (s *streams) Addr() net.Addr { return localAddr(s.local) }

// localAddr is the address of this node as other nodes dial it. It may contain a host name.
type localAddr string

func (localAddr) Network() string  { return "tcp" }
func (a localAddr) String() string { return string(a) }

// idSeparator is between the ID and the address of a member in a raft.ServerAddress. An address
// does not contain it.
const idSeparator = "@"

// withID returns an address that no other member has, also if one of them uses the same host and port.
func withID(id, addr string) raft.ServerAddress { return raft.ServerAddress(id + idSeparator + addr) }

// splitID reverts withID. id is "" for an address without one.
func splitID(address raft.ServerAddress) (id, addr string) {
	i := strings.LastIndex(string(address), idSeparator)
	return string(address[:max(i, 0)]), string(address[i+1:])
}

// ServerAddr implements raft.ServerAddressProvider. The result contains the ID of the member, because
// raft.NetworkTransport passes only the address to Dial.
func (s *streams) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	if string(id) == s.nodeID {
		return withID(s.nodeID, s.local), nil
	}
	if addr := s.peers.Addr(string(id)); addr != "" {
		return withID(string(id), addr), nil
	}
	return "", fmt.Errorf("the address of node %q is unknown", id)
}

// Dial implements raft.StreamLayer. The handshake contains the ID of the member, so another member that
// now uses the address refuses the connection.
func (s *streams) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), min(timeout, raftDialTimeout))
	defer cancel()
	id, addr := splitID(address)
	c, err := s.connect(ctx, id, addr)
	if err != nil {
		return nil, &dialError{addr, err}
	}
	tracked, ok := s.track(s.dialled, c)
	if !ok {
		return nil, net.ErrClosed
	}
	return &progressConn{Conn: tracked, member: id, diskTime: s.diskTime}, nil
}

// connect opens a connection to a member. One to this node stays in the process, because the handshake
// with a join token refuses a node that reaches itself.
func (s *streams) connect(ctx context.Context, id, addr string) (net.Conn, error) {
	if id != s.nodeID {
		return s.peers.DialRaft(ctx, id, addr)
	}
	near, far := net.Pipe()
	go s.serve(far)
	return near, nil
}

// Close closes the dialled connections, so that Raft does not wait for a member that does not respond.
func (s *streams) Close() error {
	s.once.Do(func() { close(s.done) })
	s.mu.Lock()
	defer s.mu.Unlock()
	s.blocked = true
	for c := range s.dialled {
		c.Close()
	}
	return nil
}

// trackedConn removes itself from a set of connections when it is closed. Close can be called
// repeatedly.
type trackedConn struct {
	net.Conn
	remove func()
	once   sync.Once
	closed chan struct{}
}

// track adds a connection to a set. It closes the connection and returns false if connections are
// blocked.
func (s *streams) track(set map[net.Conn]struct{}, c net.Conn) (tracked *trackedConn, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.blocked {
		c.Close()
		return nil, false
	}
	set[c] = struct{}{}
	return &trackedConn{Conn: c, closed: make(chan struct{}), remove: func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(set, c)
	}}, true
}

func (c *trackedConn) Close() error {
	c.once.Do(func() {
		c.Conn.Close()
		c.remove()
		close(c.closed)
	})
	return nil
}

// dialError means that a member cannot be reached.
type dialError struct {
	addr  string
	cause error
}

func (e *dialError) Error() string { return fmt.Sprintf("connect to %s: %v", e.addr, e.cause) }
func (e *dialError) Unwrap() error { return e.cause }

// progressConn is an outgoing connection of raft that fails when it makes no progress. Raft gives a
// request with entries a fixed time, which is too short for a large entry on a slow link. It gives a
// snapshot hours, during which an unreachable member receives nothing else. A member with a slow disk gets
// more time for each step.
type progressConn struct {
	net.Conn
	member   string
	diskTime func(id string) time.Duration // streams.diskTime

	requestDeadline time.Time    // of the request in progress
	unanswered      atomic.Int64 // bytes written since the last read
}

// progressBytes is how much has to be written within the timeout of one request.
const progressBytes = 256 << 10

// SetDeadline implements net.Conn. Raft calls it before each request, unless it uses a pipeline.
func (c *progressConn) SetDeadline(t time.Time) error {
	c.requestDeadline = t
	return c.Conn.SetDeadline(c.afterDisk(t))
}

// SetReadDeadline implements net.Conn. Raft calls it when a pipeline starts to wait for a response.
func (c *progressConn) SetReadDeadline(t time.Time) error {
	return c.Conn.SetReadDeadline(c.afterDisk(t).Add(transferTime(c.unanswered.Load())))
}

// afterDisk adds the time for the disk of the member to a deadline.
func (c *progressConn) afterDisk(deadline time.Time) time.Time {
	if c.diskTime == nil || deadline.IsZero() {
		return deadline
	}
	return deadline.Add(c.diskTime(c.member))
}

func (c *progressConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.unanswered.Store(0)
	}
	return n, err
}

// Write writes p in steps. Each step has its own deadline. The deadline of the response moves with it.
func (c *progressConn) Write(p []byte) (written int, err error) {
	snapshot := time.Until(c.requestDeadline) > snapshotIdleTimeout
	for written < len(p) && err == nil {
		large := c.unanswered.Load() >= progressBytes
		switch {
		case snapshot:
			err = c.Conn.SetWriteDeadline(c.afterDisk(time.Now().Add(snapshotIdleTimeout)))
		case large:
			err = c.Conn.SetWriteDeadline(c.afterDisk(time.Now().Add(raftTimeout)))
		}
		if err != nil {
			return written, err
		}
		var n int
		n, err = c.Conn.Write(p[written:min(len(p), written+progressBytes)])
		written += n
		c.unanswered.Add(int64(n))
		if large && !snapshot && err == nil {
			err = c.SetReadDeadline(time.Now().Add(raftTimeout))
		}
	}
	return written, err
}

// transferTime returns the additional time for a response while up to the given number of bytes is
// still in transit on a slow link.
func transferTime(bytes int64) time.Duration {
	if bytes < progressBytes {
		return 0
	}
	return time.Duration(bytes) * raftTimeout / requestBytesMax
}
