package previous

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"syscall"
	"time"

	"mainstem/test/harness"
)

// patientNode ends no request by itself.
var patientNode = []string{"--shutdown-timeout=1h", "--drain-spread=100ms", "--long-poll-timeout=10m", "--sse-keep-alive=10m",
	"--sse-reconnect-interval=20m"}

// signalCases are what terminals, scripts and supervisors send. A second signal follows while the node stops.
var signalCases = []struct {
	name    string
	signals []syscall.Signal
}{
	{"TERM", []syscall.Signal{syscall.SIGTERM}},
	{"INT", []syscall.Signal{syscall.SIGINT}},
	{"HUP", []syscall.Signal{syscall.SIGHUP}},
	{"QUIT", []syscall.Signal{syscall.SIGQUIT}},
	{"USR1", []syscall.Signal{syscall.SIGUSR1}},
	{"TERM twice", []syscall.Signal{syscall.SIGTERM, syscall.SIGTERM}},
	{"INT and TERM", []syscall.Signal{syscall.SIGINT, syscall.SIGTERM}},
}

func signalsToServe(s *session) {
	for _, c := range signalCases {
		s.serve(slices.Clone(patientNode)...)
		s.interrupt(c.name+" to serve", c.signals)
	}
}

// signalsToDev also notes whether the temporary data of the node remains.
func signalsToDev(s *session) {
	for _, c := range signalCases {
		n, temporary := harness.NewNode(s.t, harness.Dir(s.t), "dev"), s.t.TempDir()
		args := append([]string{"dev", "--addr", n.Addr}, patientNode...)
		process, err := harness.StartProcess(n.LogPath, []string{"TMPDIR=" + temporary}, s.program, args...)
		if err != nil {
			s.t.Fatal(err)
		}
		n.RunIn(process)
		n.WaitReady()
		s.node = n
		s.interrupt(c.name+" to dev", c.signals)
		left, _ := os.ReadDir(temporary)
		s.note("files after "+c.name+" to dev", []string{fmt.Sprint("temporary data remains: ", len(left) > 0)})
	}
}

// interrupt sends signals to a node with two live reads and an unfinished append, and notes how each of the four ends.
// If the node continues to serve, SIGTERM follows after the append.
func (s *session) interrupt(name string, signals []syscall.Signal) {
	s.prepare("PUT clock", asText, "")
	s.prepare("PUT upload", asBinary, "")
	tail := s.prepare("PUT idle", asJSON, "1").Next()
	upload := s.uploadSlowly("POST upload", 2<<20)
	poll := s.start(s.newRequest("GET idle?live=long-poll&offset="+tail, "", nil))
	reader := s.follow("GET idle?offset=-1&live=sse", "", "").await("control", 1)
	s.probe(3, nil)

	continues := false
	for i, signal := range signals {
		syscall.Kill(s.node.Pid(), signal)
		if i == 0 {
			continues = s.continuesToServe()
		} else if signal == signals[0] {
			s.node.Exit(time.Minute) // A node that ignores the repetition ends after the upload.
		}
	}
	s.note("append at "+name, []string{upload.finish().outcome()})
	process := []string{fmt.Sprint("continues to serve: ", continues)}
	if continues {
		s.node.Terminate()
	}
	s.note("process after "+name, append(process, fmt.Sprint("exit code ", s.node.Exit(time.Minute))))
	s.note("long-poll at "+name, (<-poll).lines())
	s.note("events at "+name, withoutKeepAlives(reader.toEnd().lines()))
}

// continuesToServe probes the node until it was ready for a second, or has closed its port.
func (s *session) continuesToServe() bool {
	const probes = 10
	ready := 0
	harness.Eventually(s.t, time.Minute, "the effect of the signal", func() error {
		s.client.CloseIdleConnections()
		r := s.fetch("GET /readyz", "", "")
		if ready++; r.err != nil || r.Status != http.StatusOK {
			ready = 0
		}
		if r.err != nil || ready == probes {
			return nil
		}
		time.Sleep(beat)
		return fmt.Errorf("the node still responds with %s", r.Answer)
	})
	return ready == probes
}
