package previous

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"time"
)

const (
	// slowBytes is the size of a slow transfer. It far exceeds the buffers of a socket, and takes minutes as an upload.
	slowBytes   = 9 << 20
	slowUploads = 7
	// beat is the shortest time between two parts of a slow transfer, and between two probes.
	beat = 100 * time.Millisecond
	// The parts give 40 KiB and 240 KiB per second.
	uploadPartBytes, downloadPartBytes = 4 << 10, 24 << 10
	// The scenarios count time in probes that the node has served, so a slow machine gets more time. Slow clients
	// get settleProbes to occupy the node. A fast request that ends after more than patienceProbes was held up.
	// This is longer than a node needs to end stalled transfers, and shorter than each transfer that moves.
	settleProbes, patienceProbes = 15, 120
)

func slowClients(s *session) { slowAndFast(s, "", 15) }

func slowClientsInContainer(s *session) {
	s.env = smallContainer
	slowAndFast(s, " in 256 MiB", 8)
}

// slowAndFast sends fast requests beside slow ones: first as different users, and then all as one backend. The number of
// downloads fills the memory for responses.
func slowAndFast(s *session, place string, downloads int) {
	s.serveWithAccessControl("--slow-reader-timeout=1h")
	backend := jwt(backendClaims)
	s.token = backend
	s.prepare("PUT clock", asText, "")
	s.prepare("PUT uploads", asBinary, "")
	s.prepare("PUT download", asJSON, `"`+prose(slowBytes)+`"`)
	for i := range downloads + 1 { // Readers of one stream would share their memory.
		s.prepare(fmt.Sprint("PUT downloads/", i), "Stream-Forked-From: /v1/stream/download", "")
	}
	const claims = `"sub":"u%d","streams":["uploads","downloads/*"],"scope":"mainstem:read mainstem:append"`
	user := func(i int) string {
		return jwt(fmt.Sprintf(claims, i))
	}
	for _, c := range []struct {
		name    string
		tokenOf func(client int) string
	}{{"other users", user}, {"the same backend", func(int) string { return backend }}} {
		as := func(client int) *session {
			own := *s
			own.token = c.tokenOf(client)
			return &own
		}
		s.besideUploads("slow uploads of "+c.name+place, as)
		s.besideDownloads("slow downloads of "+c.name+place, as, downloads)
	}
}

// besideUploads appends 4 MiB while other uploads trickle. Then one of these completes, and the others give up.
func (s *session) besideUploads(name string, as func(client int) *session) {
	var uploads []*slowTransfer
	for i := range slowUploads {
		uploads = append(uploads, as(1+i).uploadSlowly("POST uploads", slowBytes))
	}
	s.noteFast("append beside "+name, as(0).newRequest("POST uploads", asBinary, strings.NewReader(prose(4<<20))))
	ended := 0
	for _, u := range uploads[1:] {
		ended += len(u.result)
		u.cancel()
	}
	s.note(name, []string{uploads[0].finish().outcome(), fmt.Sprint(ended, " others have ended early")})
}

// besideDownloads reads a large message while one download trickles and the others stall, as on phones without a signal.
func (s *session) besideDownloads(name string, as func(client int) *session, count int) {
	moving := as(1).downloadSlowly("GET downloads/1", downloadPartBytes)
	s.probe(1, nil)
	var stalled []*slowTransfer
	for i := range count - 1 {
		stalled = append(stalled, as(2+i).downloadSlowly(fmt.Sprint("GET downloads/", 2+i), 0))
	}
	s.noteFast("read beside "+name, as(0).newRequest("GET downloads/0", "", nil))
	for _, d := range stalled {
		d.cancel()
	}
	s.note(name, []string{moving.finish().outcome()})
}

// noteFast sends a request after the slow clients have settled, and notes whether it succeeds without waiting for them.
func (s *session) noteFast(step string, r *http.Request) {
	s.probe(settleProbes, nil)
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	start, result := time.Now(), s.start(r.WithContext(ctx))
	s.probe(patienceProbes, func() bool { return len(result) > 0 })
	s.t.Logf("%s: waited for %.1f s", step, time.Since(start).Seconds())
	line := "held up or refused"
	if len(result) > 0 {
		if fast := <-result; fast.err == nil && fast.Status < 300 {
			line = "served before the slow clients"
		}
	}
	s.note(step, []string{line})
}

// probe sends a small append at each beat, until it has sent a number of them or isDone returns true.
func (s *session) probe(count int, isDone func() bool) {
	for i := 0; i < count && (isDone == nil || !isDone()); i++ {
		next := time.After(beat)
		s.prepare("POST clock", asText, "x")
		<-next
	}
}

// outcome describes a response in one line.
func (r response) outcome() string {
	if r.err != nil {
		return "no whole response"
	}
	return fmt.Sprintf("status %d with %d bytes", r.Status, len(r.Body))
}

// slowTransfer is a request on a slow link.
type slowTransfer struct {
	result <-chan response
	hurry  context.CancelFunc // lets the rest pass at full speed
	cancel context.CancelFunc
}

// finish returns the response after the link has become fast.
func (t *slowTransfer) finish() response {
	t.hurry()
	return <-t.result
}

// uploadSlowly sends a binary body. Its first 64 KiB pass at once, as through the buffers of a network.
func (s *session) uploadSlowly(request string, size int64) *slowTransfer {
	ctx, cancel := context.WithCancel(s.t.Context())
	slow, hurry := context.WithCancel(ctx)
	body := io.MultiReader(io.LimitReader(zeros{}, 64<<10), slowReader{zeros{}, uploadPartBytes, slow.Done()})
	r := s.newRequest(request, asBinary, io.LimitReader(body, size)).WithContext(ctx)
	r.ContentLength = size
	return &slowTransfer{s.start(r), hurry, cancel}
}

// downloadSlowly receives partBytes at each beat.
func (s *session) downloadSlowly(request string, partBytes int) *slowTransfer {
	ctx, cancel := context.WithCancel(s.t.Context())
	slow, hurry := context.WithCancel(ctx)
	// A buffer that grows would hide the progress from the node.
	trace := &httptrace.ClientTrace{GotConn: func(c httptrace.GotConnInfo) { c.Conn.(*net.TCPConn).SetReadBuffer(64 << 10) }}
	r := s.newRequest(request, "", nil).WithContext(httptrace.WithClientTrace(ctx, trace))
	result := make(chan response, 1)
	go func() {
		client := http.Client{Transport: &http.Transport{DisableCompression: true, DisableKeepAlives: true}, Timeout: s.client.Timeout}
		res, err := client.Do(r)
		if err == nil {
			defer res.Body.Close()
			res.Body = io.NopCloser(slowReader{res.Body, partBytes, slow.Done()})
		}
		result <- whole(res, err)
	}()
	return &slowTransfer{result, hurry, cancel}
}

// slowReader passes partBytes at each beat, until hurry is closed.
type slowReader struct {
	from      io.Reader
	partBytes int
	hurry     <-chan struct{}
}

func (r slowReader) Read(p []byte) (int, error) {
	size := min(len(p), r.partBytes)
	var next <-chan time.Time
	if size > 0 {
		next = time.After(beat * time.Duration(size) / time.Duration(r.partBytes))
	}
	select {
	case <-r.hurry:
		return r.from.Read(p)
	case <-next:
		return r.from.Read(p[:size])
	}
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}
