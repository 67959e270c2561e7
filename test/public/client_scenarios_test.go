package public

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"mainstem/client"
	"mainstem/embed"
)

// step is a step of sdk/client-scenarios.json. sdk/client-scenarios.md describes its fields.
type step struct {
	Create *struct {
		ContentType string
		TTLSeconds  int
		Labels      map[string]string
	}
	Append, Stop    []any
	Headers, Labels map[string]string
	Checkpoint      string
	ID, ContentType string
	Together, Race  []step
	Read            *position
	Info            json.RawMessage
	Mark            string
	Delete, Deliver bool
	Faults          []json.RawMessage

	Error, Others string
	IsUnknown     bool
	Creates       bool
	IsDuplicate   bool
	Text, Hex     string
	Index         *uint64
	Stored        int
	Messages      []any
	WasOpen       *bool
}

type position struct {
	Live               bool
	Offset, Checkpoint string
	Index, Tail        *uint64
}

func (p position) String() string {
	switch {
	case p.Index != nil:
		return client.AtIndex(*p.Index)
	case p.Tail != nil:
		return client.Last(*p.Tail)
	case p.Checkpoint != "":
		return client.AtCheckpoint(p.Checkpoint)
	}
	return cmp.Or(p.Offset, client.Start)
}

// scene is the state of one scenario, and the proxy of its client.
type scene struct {
	t      *testing.T
	name   string
	node   http.Handler
	url    string // of the node
	direct *client.Client
	end    string

	mu      sync.Mutex // guards faults and delayed
	faults  []json.RawMessage
	delayed *http.Request
}

func TestScenariosOfThePlainClients(t *testing.T) {
	data, err := os.ReadFile("../../sdk/client-scenarios.json")
	must(t, err)
	var scenarios map[string]struct {
		Retries *bool
		NotInGo string
		Steps   []json.RawMessage
	}
	must(t, json.Unmarshal(data, &scenarios))
	node := open(t, embed.Config{InMemory: true})
	server := httptest.NewServer(node)
	defer server.Close()
	for title, scenario := range scenarios {
		if scenario.NotInGo != "" {
			continue
		}
		t.Run(title, func(t *testing.T) {
			s := &scene{t: t, name: rand.Text(), node: node, url: server.URL}
			proxy := httptest.NewServer(s)
			defer proxy.Close()
			s.direct = s.connect(server.URL, true)
			c := s.connect(proxy.URL, scenario.Retries == nil || *scenario.Retries)
			for _, text := range scenario.Steps {
				var next step
				must(t, decodeStrictly(bytes.ReplaceAll(text, []byte("$end"), []byte(s.end)), &next))
				s.swapFaults(next.Faults)
				if err := s.check(c, next); err != nil {
					t.Fatalf("%s: %v", text, err)
				}
				if left := s.swapFaults(nil); len(left) > 0 {
					t.Fatalf("%s: no request has met the faults %s", text, left)
				}
			}
		})
	}
}

func decodeStrictly(text []byte, value any) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	return d.Decode(value)
}

func (s *scene) connect(address string, retries bool) *client.Client {
	cfg := client.Config{URL: address + "/v1/stream", RetryTimeout: -1}
	if retries {
		cfg.RetryTimeout = 2 * time.Minute
	}
	c, err := client.New(cfg)
	must(s.t, err)
	s.t.Cleanup(func() { c.Close() })
	return c
}

func (s *scene) swapFaults(faults []json.RawMessage) (old []json.RawMessage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old, s.faults = s.faults, faults
	return old
}

func (s *scene) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	fault := json.RawMessage("[]")
	s.mu.Lock()
	if len(s.faults) > 0 && r.Method != http.MethodGet && r.Method != http.MethodHead && r.Method != http.MethodOptions {
		fault, s.faults = s.faults[0], s.faults[1:]
	}
	if string(fault) == `"delayed"` {
		body, _ := io.ReadAll(r.Body)
		s.delayed = r.Clone(s.t.Context())
		s.delayed.Body = io.NopCloser(bytes.NewReader(body))
	}
	s.mu.Unlock()
	switch string(fault) {
	case `"moved"`:
		http.Redirect(w, r, s.url+r.URL.Path, http.StatusMovedPermanently)
	case `"lost"`:
		s.node.ServeHTTP(httptest.NewRecorder(), r)
		w.WriteHeader(http.StatusBadGateway)
	case `"delayed"`:
		w.WriteHeader(http.StatusBadGateway)
	default:
		var before step
		err := decodeStrictly(fault, &before.Together)
		if err = cmp.Or(err, s.check(s.direct, before)); err != nil {
			s.t.Error(err)
		}
		s.node.ServeHTTP(w, r)
	}
}

// check runs a step, and returns an error if its result differs from the expected one.
func (s *scene) check(c *client.Client, st step) error {
	err := s.act(c, st)
	if st.Error == "" {
		return err
	}
	if !isError(err, st.Error) || errors.Is(err, client.ErrOutcomeUnknown) != st.IsUnknown {
		return differs(err, fmt.Sprintf("%s, with an unknown outcome: %t", st.Error, st.IsUnknown))
	}
	return nil
}

func isError(err error, want string) bool {
	kind, reason, _ := strings.Cut(want, " ")
	response, ok := errors.AsType[*client.Error](err)
	if !ok || reason != "" && response.Reason != reason {
		return false
	}
	if kind == "WrongUrl" {
		return response.Status == http.StatusMovedPermanently
	}
	return errors.Is(err, map[string]error{"Conflict": client.ErrConflict, "NotFound": client.ErrNotFound,
		"Closed": client.ErrClosed, "Gone": client.ErrGone, "Invalid": client.ErrInvalid, "Unavailable": client.ErrUnavailable}[kind])
}

// differs returns an error unless the values are equal.
func differs(got, want any) error {
	if reflect.DeepEqual(got, want) {
		return nil
	}
	return fmt.Errorf("got %v, want %v", got, want)
}

func (s *scene) act(c *client.Client, st step) (err error) {
	ctx := s.t.Context()
	switch {
	case st.Append != nil:
		return s.append(c, st)
	case st.Together != nil:
		for _, call := range st.Together {
			err = errors.Join(err, s.check(c, call))
		}
	case st.Race != nil:
		return s.race(c, st)
	case st.Read != nil:
		return s.read(c, st)
	case st.Info != nil:
		return s.info(c, st)
	case st.Stop != nil:
		err = s.append(c, step{Append: st.Stop, Headers: map[string]string{"Stream-Closed": "true"}})
		if err == nil || errors.Is(err, client.ErrClosed) {
			return differs(err == nil, st.WasOpen == nil || *st.WasOpen)
		}
	case st.Create != nil:
		_, _, err = c.Create(ctx, s.name, client.CreateOptions{ContentType: cmp.Or(st.Create.ContentType, "application/json"),
			TTL: time.Duration(st.Create.TTLSeconds) * time.Second, Labels: labelsOf(st.Create.Labels)})
	case st.Delete:
		return c.Delete(ctx, s.name)
	case st.Mark != "":
		info, err := c.Head(ctx, s.name)
		s.end = info.Next
		return err
	case st.Deliver:
		s.mu.Lock()
		defer s.mu.Unlock()
		s.node.ServeHTTP(httptest.NewRecorder(), s.delayed)
	default:
		return errors.New("the step has no action")
	}
	return err
}

func labelsOf(labels map[string]string) client.Labels {
	values := url.Values{}
	for key, value := range labels {
		values.Set(key, value)
	}
	return client.Labels(values.Encode())
}

func (s *scene) append(c *client.Client, st step) error {
	h := st.Headers
	epoch, _ := strconv.ParseUint(h["Producer-Epoch"], 10, 64) // 0 without the header
	seq, _ := strconv.ParseUint(h["Producer-Seq"], 10, 64)
	options := client.AppendOptions{
		ContentType: cmp.Or(st.ContentType, h["Content-Type"], "application/json"), Checkpoint: st.Checkpoint,
		Labels: labelsOf(st.Labels), IfMatch: h["If-Match"], Seq: h["Stream-Seq"], Close: h["Stream-Closed"] == "true", ID: st.ID,
		Create: st.Creates,
	}
	if id := h["Producer-Id"]; id != "" {
		options.Producer = &client.Producer{ID: id, Epoch: epoch, Seq: seq}
	}
	data, _ := hex.DecodeString(st.Hex)
	count := len(st.Append)
	if options.ContentType != "application/json" {
		data, count = fmt.Append(data, st.Append...), 1
	} else if count > 0 {
		data, _ = json.Marshal(st.Append) // The messages come from JSON.
	}
	info, err := c.AppendWithInfo(s.t.Context(), s.name, data, options)
	if err = cmp.Or(err, differs(info.Duplicate, st.IsDuplicate)); err != nil || st.Index == nil {
		return err
	}
	return differs(*info.NextIndex-uint64(count), *st.Index)
}

func (s *scene) race(c *client.Client, st step) error {
	results := make(chan error)
	for _, call := range st.Race {
		go func() { results <- s.act(c, call) }()
	}
	stored, unexpected := 0, error(nil)
	for range st.Race {
		if err := <-results; err == nil {
			stored++
		} else if !isError(err, st.Others) {
			unexpected = err
		}
	}
	return cmp.Or(unexpected, differs(stored, st.Stored))
}

func (s *scene) read(c *client.Client, st step) error {
	read := c.Read
	if st.Read.Live {
		read = c.Follow
	}
	if st.Text+st.Hex != "" {
		var data []byte
		for chunk, err := range read(s.t.Context(), s.name, st.Read.String()) {
			if err != nil {
				return err
			}
			data = append(data, chunk.Data...)
		}
		return differs(hex.EncodeToString(data), st.Hex+hex.EncodeToString([]byte(st.Text)))
	}
	got := []any{}
	for message, err := range client.Messages[any](read(s.t.Context(), s.name, st.Read.String())) {
		if err != nil {
			return err
		}
		got = append(got, message)
	}
	return differs(got, st.Messages)
}

func (s *scene) info(c *client.Client, st step) error {
	var want *struct {
		NextIndex uint64
		Closed    bool
		Labels    map[string]string
	}
	if err := decodeStrictly(st.Info, &want); err != nil {
		return err
	}
	info, err := c.Head(s.t.Context(), s.name)
	if want == nil {
		return differs(errors.Is(err, client.ErrNotFound), true)
	}
	if err != nil {
		return err
	}
	return differs([]any{*info.NextIndex, info.Closed, info.Labels}, []any{want.NextIndex, want.Closed, labelsOf(want.Labels)})
}
