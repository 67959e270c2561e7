package harness

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

const (
	readyWithin  = 30 * time.Second
	stopWithin   = 30 * time.Second // the default of --shutdown-timeout
	pollPauseMin = 20 * time.Millisecond
	pollPauseMax = 250 * time.Millisecond
)

// Node is a Mainstem node: a data directory, three addresses and a process.
type Node struct {
	ID         string
	Dir        string // data directory
	Addr       string // HTTP
	PeerAddr   string
	GossipAddr string
	Join       []string
	Expect     int
	Args       []string // additional arguments of mainstem serve
	Program    string   // the default is Binary
	LogPath    string
	Wrap       []string // a command that runs the program, such as strace with its arguments
	Dial       Dial     // how clients connect to the node; nil for a direct connection

	t        testing.TB
	proc     *Process
	logStart int64 // size of the log at the last start
}

// NewNode returns a node with its files below dir, without starting it. When the test ends, its
// process is killed. If the test fails, its log is printed.
func NewNode(t testing.TB, dir, id string) *Node {
	t.Helper()
	n := &Node{
		ID: id, Dir: filepath.Join(dir, id), LogPath: filepath.Join(dir, id+".log"), Expect: 1, t: t,
		Addr: FreeAddr(t), PeerAddr: FreeAddr(t), GossipAddr: FreeAddr(t),
	}
	// The first call of TempDir schedules the removal of all such directories, and cleanups run in reverse order.
	// A node that is later moved to one of them thus ends before its files are removed.
	t.TempDir()
	t.Cleanup(func() { PrintOnFailure(t, "node "+id, LogTail(n.LogPath, logLinesShown)) })
	t.Cleanup(n.End)
	return n
}

// Dir returns a temporary directory for the nodes of a test. If the test fails and the flag -keep is
// set, the directory is not removed.
func Dir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "mainstem-"+strings.ReplaceAll(t.Name(), "/", "-")+"-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() && *keep {
			t.Logf("the data directories are in %s", dir)
			return
		}
		os.RemoveAll(dir)
	})
	if !*keep {
		onInterrupt(func() { _ = os.RemoveAll(dir) })
	}
	return dir
}

// ServeArgs returns the arguments with which the program runs.
func (n *Node) ServeArgs() []string {
	args := []string{"serve", "--node-id", n.ID, "--data-dir", n.Dir,
		"--addr", n.Addr, "--peer-addr", n.PeerAddr, "--gossip-addr", n.GossipAddr,
		"--bootstrap-expect", strconv.Itoa(n.Expect)}
	if len(n.Join) > 0 {
		args = append(args, "--join", strings.Join(n.Join, ","))
	}
	if n.needsToken() {
		args = append(args, "--join-token-file", JoinTokenIn(n.t, filepath.Dir(n.LogPath)))
	}
	if n.needsAnonymous(slices.Concat(args, n.Args)) {
		args = append(args, "--allow-anonymous")
	}
	return append(args, n.Args...)
}

// Start starts the process. It does not wait until the node is ready.
func (n *Node) Start() {
	n.t.Helper()
	if n.Running() {
		n.t.Fatalf("node %s is already running", n.ID)
	}
	program := n.Program
	if program == "" {
		program = Binary(n.t)
	}
	line := append(append(append([]string{}, n.Wrap...), program), n.ServeArgs()...)
	if info, err := os.Stat(n.LogPath); err == nil {
		n.logStart = info.Size()
	}
	p, err := StartProcess(n.LogPath, nil, line[0], line[1:]...)
	if err != nil {
		n.t.Fatalf("node %s: %v", n.ID, err)
	}
	n.proc = p
}

// RunIn sets the process of the node. Several nodes can run in one process. If the test stops one
// of them, it stops all.
func (n *Node) RunIn(p *Process) { n.proc = p }

// Pid returns the ID of the current process, or of the last one.
func (n *Node) Pid() int { return n.proc.Pid() }

// Running reports whether the process runs.
func (n *Node) Running() bool { return n.proc != nil && n.proc.Running() }

// Kill kills the process. It fails the test if the process has ended before.
func (n *Node) Kill() {
	n.t.Helper()
	if !n.Running() {
		n.t.Fatalf("node %s ended before the test killed it", n.ID)
	}
	n.proc.Kill()
}

// End kills the process if it runs.
func (n *Node) End() {
	if n.Running() {
		n.proc.Kill()
	}
}

// Terminate sends SIGTERM and does not wait.
func (n *Node) Terminate() {
	n.t.Helper()
	if err := n.proc.Signal(syscall.SIGTERM); err != nil {
		n.t.Fatalf("stop node %s: %v", n.ID, err)
	}
}

// Exit waits until the process ends and returns its exit code. See Limit for the time.
func (n *Node) Exit(within time.Duration) int {
	n.t.Helper()
	code, err := n.proc.Wait(Limit(within))
	if err != nil {
		n.t.Fatalf("node %s: %v", n.ID, err)
	}
	return code
}

// Stop sends SIGTERM, waits, and checks that the exit code is 0.
func (n *Node) Stop() {
	n.t.Helper()
	n.Terminate()
	if code := n.Exit(stopWithin); code != 0 {
		n.t.Fatalf("node %s ended with exit code %d after SIGTERM, want 0", n.ID, code)
	}
}

// Pause stops the process until Resume.
func (n *Node) Pause() { n.signal(syscall.SIGSTOP) }

// Freeze is Pause, but it waits until no thread runs or returns from a system call.
func (n *Node) Freeze() {
	n.t.Helper()
	n.Pause()
	Eventually(n.t, stopWithin, "node "+n.ID+" frozen", func() error { return n.proc.frozen() })
}

// Resume continues a process after Pause or Freeze.
func (n *Node) Resume() { n.signal(syscall.SIGCONT) }

func (n *Node) signal(s syscall.Signal) {
	n.t.Helper()
	if err := n.proc.Signal(s); err != nil {
		n.t.Fatalf("signal node %s: %v", n.ID, err)
	}
}

// Log returns all that the node has logged since its last start.
func (n *Node) Log() string {
	data, err := os.ReadFile(n.LogPath)
	if err != nil {
		return err.Error()
	}
	return string(data[n.logStart:])
}

// URL returns the base URL of the node.
func (n *Node) URL() string { return "http://" + n.Addr }

// Client returns a new client for this node.
func (n *Node) Client() *Client { return NewClientVia(n.URL(), n.Dial) }

// Eventually waits until condition returns nil. After Limit(within), it fails the test with the
// last error.
func Eventually(t testing.TB, within time.Duration, what string, condition func() error) {
	t.Helper()
	start, within := time.Now(), Limit(within)
	for {
		err := condition()
		if err == nil {
			return
		}
		if time.Since(start) > within {
			t.Fatalf("%s: not within %v: %v", what, within, err)
		}
		time.Sleep(min(max(time.Since(start)/10, pollPauseMin), pollPauseMax))
	}
}
