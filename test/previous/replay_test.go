package previous

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
)

const (
	asText   = "Content-Type: text/plain | "
	asJSON   = "Content-Type: application/json | "
	asBinary = "Content-Type: application/octet-stream | "
)

// scenario uses a program as an ordinary client does, and checks nothing. It must end whatever the responses are,
// because an older program can lack a feature.
type scenario func(*session)

// replay returns a suite that compares the transcripts of both programs.
func replay(scenarios ...scenario) func(*testing.T, pair) attempt {
	return func(t *testing.T, p pair) attempt {
		return func([]string) map[string]string {
			previous, current := transcript{}, transcript{}
			for _, run := range scenarios {
				record(t, run, session{program: p.previous.program, isPrevious: true, steps: previous})
				record(t, run, session{program: p.current.program, steps: current})
			}
			if *showSteps {
				for _, step := range slices.Sorted(maps.Keys(current)) {
					t.Logf("%s\n%s", step, strings.Join(current[step], "\n"))
				}
			}
			found := previous.differences(current)
			t.Logf("%d steps have %d differences: %.600s", len(previous), len(found), strings.Join(keys(found), "; "))
			return found
		}
	}
}

// record runs a scenario as a subtest, so that the log of its node appears only if it cannot be completed.
func record(t *testing.T, run scenario, s session) {
	isComplete := t.Run("scenario", func(t *testing.T) {
		transport := &http.Transport{DisableCompression: true, MaxIdleConnsPerHost: 64, IdleConnTimeout: 5 * time.Second}
		defer transport.CloseIdleConnections()
		s.t, s.dir, s.client = t, t.TempDir(), &http.Client{
			Transport:     transport,
			Timeout:       harness.Limit(time.Minute),
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		}
		run(&s)
	})
	if !isComplete {
		t.FailNow()
	}
}

// session is the run of one scenario with one program.
type session struct {
	t          *testing.T
	program    string
	isPrevious bool
	dir        string   // working directory of commands
	env        []string // further variables of the node and of commands
	node       *harness.Node
	client     *http.Client
	token      string // credential of requests
	steps      transcript
}

// serve starts the node.
func (s *session) serve(args ...string) {
	s.serveCluster(1, args...)
}

// serveCluster starts nodes. The first one gets the requests.
func (s *session) serveCluster(size int, args ...string) *harness.Cluster {
	c := harness.NewCluster(s.t, size, append(args, "--ballast-bytes=0")...)
	for _, n := range c.Nodes {
		n.Program, n.Wrap = s.program, append([]string{"env"}, s.env...)
	}
	s.node = c.Nodes[0]
	c.Start()
	c.WaitReady()
	return c
}

// note adds a step to the transcript.
func (s *session) note(step string, lines []string) {
	s.t.Helper()
	if _, exists := s.steps[step]; exists || strings.Contains(step, ": ") {
		s.t.Fatalf("the step %q needs a name of its own, without a colon", step)
	}
	local := []string{s.dir, "DIR"}
	if n := s.node; n != nil {
		local = append(local, filepath.Dir(n.Dir), "DIR", n.Addr, "ADDRESS", n.PeerAddr, "PEER", n.GossipAddr, "GOSSIP")
	}
	replacer := strings.NewReplacer(local...)
	s.steps[step] = []string{}
	for _, line := range lines {
		s.steps[step] = append(s.steps[step], normalise(replacer.Replace(line)))
	}
}

// newRequest returns a request such as "PUT name". A target without a leading slash is a stream. Bars separate the headers.
func (s *session) newRequest(request, headers string, body io.Reader) *http.Request {
	method, target, _ := strings.Cut(request, " ")
	if !strings.HasPrefix(target, "/") {
		target = harness.StreamPath(target)
	}
	r, err := http.NewRequestWithContext(s.t.Context(), method, s.node.URL()+target, body)
	if err != nil {
		panic(err) // The scenario is wrong.
	}
	if s.token != "" {
		r.Header.Set("Authorization", "Bearer "+s.token)
	}
	for header := range strings.SplitSeq(headers, " | ") {
		if name, value, ok := strings.Cut(header, ": "); ok {
			r.Header.Set(name, value)
		}
	}
	return r
}

// open sends the result of newRequest.
func (s *session) open(request, headers, body string) (*http.Response, error) {
	return s.client.Do(s.newRequest(request, headers, strings.NewReader(body)))
}

// response is a whole response, or the error in its place.
type response struct {
	harness.Answer
	err error
}

// fetch is open for a whole response. It is safe for concurrent use.
func (s *session) fetch(request, headers, body string) response {
	return whole(s.open(request, headers, body))
}

// start is fetch in the background.
func (s *session) start(r *http.Request) <-chan response {
	result := make(chan response, 1)
	go func() { result <- whole(s.client.Do(r)) }()
	return result
}

func whole(r *http.Response, err error) response {
	if err != nil {
		return response{err: err}
	}
	defer r.Body.Close()
	data, err := io.ReadAll(r.Body)
	return response{headOf(r, data), err}
}

func headOf(r *http.Response, body []byte) harness.Answer {
	header := r.Header.Clone()
	for _, encoding := range r.TransferEncoding {
		header.Add("Transfer-Encoding", encoding)
	}
	return harness.Answer{Status: r.StatusCode, Header: header, Body: body, Last: r.Close}
}

// send is fetch as a step.
func (s *session) send(step, request, headers, body string) response {
	s.t.Helper()
	r := s.fetch(request, headers, body)
	s.note(step, r.lines())
	return r
}

// get is send without headers and a body.
func (s *session) get(step, target string) response {
	s.t.Helper()
	return s.send(step, "GET "+target, "", "")
}

// prepare is fetch for a request that must succeed with each program.
func (s *session) prepare(request, headers, body string) response {
	s.t.Helper()
	r := s.fetch(request, headers, body)
	if r.err != nil || r.Status >= 300 {
		s.t.Fatalf("%s: %s: %s, %v", s.program, request, r.Answer, r.err)
	}
	return r
}

// execute runs a command, and returns its standard output and its exit code. Its errors are texts for people.
func (s *session) execute(input string, args ...string) (output []byte, code int) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), harness.Limit(time.Minute))
	defer cancel()
	cmd := exec.CommandContext(ctx, s.program, args...)
	cmd.Dir, cmd.Stdin = s.dir, strings.NewReader(input)
	cmd.Env = slices.Concat(os.Environ(), s.env, []string{"HOME=" + s.dir, "XDG_CONFIG_HOME=" + s.dir})
	if s.node != nil {
		cmd.Env = append(cmd.Env, "DS_URL="+s.node.URL(), "DS_TOKEN="+s.token)
	}
	output, err := cmd.Output()
	if cmd.ProcessState == nil {
		s.t.Fatal(err)
	}
	return output, cmd.ProcessState.ExitCode()
}

// run is execute as a step, whose name is the command line.
func (s *session) run(command, input string) {
	s.t.Helper()
	output, code := s.execute(input, strings.Fields(command)...)
	lines := []string{fmt.Sprint("exit code ", code)}
	if !strings.Contains(command, "--json") || bytes.Contains(output, []byte("{\n")) {
		s.note(command, append(lines, bodyLines(output)...))
		return
	}
	for object := range bytes.Lines(output) {
		lines = append(lines, bodyLines(object)...)
	}
	s.note(command, lines)
}
