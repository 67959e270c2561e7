package bench

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/test/harness"
)

// This file has the two ways to write paced answers: with one request for each token, and through the package.

// writing is a set of answers whose streams exist.
type writing struct {
	// write appends each token at its time, and closes the streams.
	write func(ctx context.Context, start time.Time) error
	pids  []int // of the application, if it is not this process
}

// answerWriter writes one answer.
type answerWriter interface {
	append(token string) error
	close() error
}

// answerTTL is in seconds.
const answerTTL = "86400"

// withRequests gives each answer a connection.
func withRequests(t *testing.T, s running, answers []answer) (writing, error) {
	writers := make([]answerWriter, len(answers))
	var creates errgroup.Group
	for i, a := range answers {
		creates.Go(func() (err error) {
			writers[i], err = s.beginAnswer(t, i, a, "")
			return err
		})
	}
	return writing{write: func(ctx context.Context, start time.Time) error {
		group, ctx := errgroup.WithContext(ctx)
		for i, a := range answers {
			group.Go(func() error { return writeAnswer(ctx, writers[i], a, start) })
		}
		return group.Wait()
	}}, creates.Wait()
}

// beginAnswer creates the stream of the answer with the number i. Each request to Mainstem gets the lines of headers.
func (r running) beginAnswer(t *testing.T, i int, a answer, headers string) (answerWriter, error) {
	if r.create != nil {
		return r.create(a)
	}
	return createStream(t, r.writes[i%len(r.writes)]+"/"+a.Name, headers)
}

func writeAnswer(ctx context.Context, w answerWriter, a answer, start time.Time) error {
	for i, token := range a.Tokens {
		time.Sleep(time.Until(a.due(start, i)))
		if err := cmp.Or(ctx.Err(), w.append(token)); err != nil {
			return fmt.Errorf("token %d of %s: %w", i, a.Name, err)
		}
	}
	return w.close()
}

// connection has one request at a time. The client of net/http would take more CPU time from Mainstem than the
// client of Redis takes from Redis.
type connection struct {
	net.Conn
	addr    string
	replies *bufio.Reader
}

// dial opens a connection that ends with the test, or after the longest time of a run.
func dial(t *testing.T, addr string) (*connection, error) {
	c, err := net.Dial("tcp", addr)
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { c.Close() })
	return &connection{c, addr, bufio.NewReader(c)}, c.SetDeadline(time.Now().Add(pacedTimeout()))
}

// streamWriter writes an answer to Mainstem, with the TTL, the lease and the producer that the package uses.
type streamWriter struct {
	*connection
	url      *url.URL
	headers  string // lines for each request
	producer string
	seq      int
}

func createStream(t *testing.T, address, headers string) (w *streamWriter, err error) {
	w = &streamWriter{headers: headers, producer: rand.Text()}
	if w.url, err = url.Parse(address); err != nil {
		return nil, err
	}
	if w.connection, err = dial(t, w.url.Host); err != nil {
		return nil, err
	}
	return w, w.request(http.MethodPut, "Stream-TTL: "+answerTTL+"\r\nStream-Lease: 60\r\n", "")
}

func (w *streamWriter) append(token string) error { return w.post("", "["+token+"]") }

func (w *streamWriter) close() error { return w.post("Stream-Closed: true\r\n", "") }

func (w *streamWriter) post(headers, body string) error {
	headers += fmt.Sprintf("Producer-Id: %s\r\nProducer-Epoch: 0\r\nProducer-Seq: %d\r\n", w.producer, w.seq)
	w.seq++
	return w.request(http.MethodPost, headers, body)
}

func (w *streamWriter) request(method, headers, body string) error {
	_, _, err := w.send(method, w.url.Path, w.headers+headers, body)
	return err
}

// send sends an HTTP request with JSON, and returns the headers and the body of a successful response.
func (c *connection) send(method, path, headers, body string) (http.Header, []byte, error) {
	const form = "%s %s HTTP/1.1\r\nHost: %s\r\nContent-Type: application/json\r\nContent-Length: %d\r\n%s\r\n%s"
	if _, err := fmt.Fprintf(c.Conn, form, method, path, c.addr, len(body), headers, body); err != nil {
		return nil, nil, err
	}
	response, err := http.ReadResponse(c.replies, nil)
	if err != nil {
		return nil, nil, err
	}
	text, err := io.ReadAll(response.Body)
	if response.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s %s: %s: %s", method, path, response.Status, text)
	}
	return response.Header, text, err
}

// withPackage starts a Node.js application that writes all answers through the package. sdk/js/test/answers.bench.ts
// describes its input and output.
func withPackage(t *testing.T, s running, answers []answer) (writing, error) {
	sdk := filepath.Join(harness.Root(t), "sdk", "js")
	ctx, cancel := context.WithTimeout(t.Context(), pacedTimeout())
	app := exec.CommandContext(ctx, output(t, filepath.Join(sdk, "setup.sh"), "node"),
		filepath.Join(sdk, "test", "answers.bench.ts"), filepath.Join(cmp.Or(s.sdk, sdk), "src", "index.ts"))
	app.Stderr = os.Stderr
	in, inErr := app.StdinPipe()
	out, outErr := app.StdoutPipe()
	err := cmp.Or(inErr, outErr, app.Start())
	t.Cleanup(func() {
		cancel()
		app.Wait()
	})
	if err != nil {
		return writing{}, err
	}
	replies := bufio.NewReader(out)
	call := func(request any) error {
		if err := json.NewEncoder(in).Encode(request); err != nil {
			return err
		}
		if _, err := replies.ReadString('\n'); err != nil {
			return fmt.Errorf("the application has ended: %w", err)
		}
		return nil
	}
	var urls []string
	for _, address := range s.writes {
		urls = append(urls, strings.TrimSuffix(address, base))
	}
	return writing{
		pids:  []int{app.Process.Pid},
		write: func(_ context.Context, start time.Time) error { return call(float64(start.UnixMicro()) / 1000) },
	}, call(map[string]any{"urls": urls, "answers": answers, "intervalMs": tokenInterval.Milliseconds()})
}

// extractPackage returns a directory with the package of a commit. It uses the dependencies of this checkout.
func extractPackage(t *testing.T, commit string) string {
	folder := "sdk/js"
	if output(t, "git", "ls-tree", commit, folder) == "" {
		folder = "sdk"
	}
	dir := t.TempDir()
	archive := filepath.Join(dir, "package.tar")
	output(t, "git", "archive", "--output", archive, commit+":"+folder)
	output(t, "tar", "-C", dir, "-xf", archive)
	if err := os.Symlink(filepath.Join(harness.Root(t), "sdk", "js", "node_modules"), filepath.Join(dir, "node_modules")); err != nil {
		t.Fatal(err)
	}
	return dir
}

// output runs a program in the root of the repository.
func output(t *testing.T, program string, args ...string) string {
	t.Helper()
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Stderr = harness.Root(t), os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v", cmd, err)
	}
	return strings.TrimSpace(string(out))
}
