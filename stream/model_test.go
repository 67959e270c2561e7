package stream

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstem/test/tiers"
)

var modelSteps = flag.Int("steps", 6000, "commands per seed of the model test")

// modelStream is a simple model of a stream: a list of appends, each with the offset at its end. A
// fork is a copy. The model has no incarnations, positions or reference counts.
type modelStream struct {
	name      Name
	typ       ContentType
	life      Lifetime
	deadline  Time
	closed    bool
	closedBy  *Producer
	seq       string
	producers map[string]ProducerState
	appends   []modelAppend // the first one is empty and stands for the start
	source    *modelStream
	forkPoint string // offset of the fork point
	sub       uint64
	inherits  bool
	forks     int
	deleted   bool
	retention Retention
	trimmed   int // number of trimmed appends
}

type modelAppend struct {
	token    string
	messages []string // one element for content types other than JSON
	at       Time
}

func (a *modelAppend) size() (n uint64) {
	for _, m := range a.messages {
		n += uint64(len(m))
	}
	return n
}

func (s *modelStream) tail() string { return s.appends[len(s.appends)-1].token }

func (s *modelStream) body() string {
	var b strings.Builder
	for _, a := range s.appends[s.trimmed+1:] {
		for _, m := range a.messages {
			b.WriteString(m)
		}
	}
	return b.String()
}

func (s *modelStream) renew(now Time) {
	if ttl, ok := s.life.TTL(); ok {
		s.deadline = now + Time(ttl/time.Millisecond)
	}
}

// model predicts the result of each command. compare adds the offsets that Decide has chosen.
type model struct {
	now     Time
	streams map[Name]*modelStream
}

// find returns a stream, or nil. It removes the stream first if it has expired.
func (m *model) find(name Name) *modelStream {
	if s := m.streams[name]; s != nil && !s.deleted && s.deadline != 0 && m.now >= s.deadline {
		m.end(s)
	}
	return m.streams[name]
}

func (m *model) end(s *modelStream) {
	if s.forks > 0 {
		s.deleted = true
		return
	}
	delete(m.streams, s.name)
	if up := s.source; up != nil {
		if up.forks--; up.deleted && up.forks == 0 {
			m.end(up)
		}
	}
}

func (m *model) usable(name Name) (*modelStream, Code) {
	switch s := m.find(name); {
	case s == nil:
		return nil, NotFound
	case s.deleted:
		return nil, Gone
	default:
		return s, 0
	}
}

// expectation is the predicted result of a command.
type expectation struct {
	codes              []Code // one of these rejections; empty if the command is accepted
	stream             *modelStream
	created, duplicate bool
	added              []modelAppend // new appends, whose offsets Decide chooses
}

func rejects(codes ...Code) expectation { return expectation{codes: codes} }

func (m *model) expect(c Command) expectation {
	switch c := c.(type) {
	case Create:
		return m.create(c)
	case Append:
		return m.append(c)
	}
	s, code := m.usable(c.streamName())
	if code != 0 {
		return rejects(code)
	}
	switch c := c.(type) {
	case Trim:
		return m.trim(s, c)
	case Delete:
		m.end(s)
	case Touch:
		s.renew(m.now)
	}
	return expectation{stream: s}
}

// trim removes the appends before the requested offset, and those that exceed the retention.
func (m *model) trim(s *modelStream, c Trim) expectation {
	to := 0
	if c.To != nil && !c.To.IsZero() {
		token := c.To.String()
		if to = slices.IndexFunc(s.appends, func(a modelAppend) bool { return a.token == token }); to < 0 {
			return rejects(InvalidOffset, Gone)
		}
	}
	s.trimmed = max(s.trimmed, to)
	if b := s.retention.Bytes; b > 0 {
		left := uint64(0)
		for i := len(s.appends) - 1; i > s.trimmed; i-- {
			if left += s.appends[i].size(); left >= b {
				s.trimmed = i - 1
			}
		}
	}
	for age := s.retention.Age; age > 0 && s.trimmed+1 < len(s.appends) && s.appends[s.trimmed+1].at+Time(age)*1000 <= m.now; {
		s.trimmed++
	}
	return expectation{stream: s}
}

func (m *model) append(c Append) expectation {
	s, code := m.usable(c.Name)
	switch {
	case code != 0:
		return rejects(code)
	case s.closed && (c.Producer != nil && s.closedBy != nil && *s.closedBy == *c.Producer || c.Producer == nil &&
		c.Close && c.Body.Empty()):
		s.renew(m.now)
		return expectation{stream: s, duplicate: true}
	case s.closed:
		return rejects(Closed)
	case !c.Body.Empty() && !strings.EqualFold(string(c.ContentType), string(s.typ)):
		return rejects(ContentTypeMismatch)
	}
	if p := c.Producer; p != nil {
		last, known := s.producers[p.ID]
		switch {
		case !known && p.Seq > 0, known && p.Epoch == last.Epoch && p.Seq > last.LastSeq+1:
			return rejects(ProducerGap)
		case known && p.Epoch < last.Epoch:
			return rejects(ProducerFenced)
		case known && p.Epoch > last.Epoch && p.Seq != 0:
			return rejects(EpochNotAtZero)
		case known && p.Epoch == last.Epoch && p.Seq <= last.LastSeq:
			s.renew(m.now)
			return expectation{stream: s, duplicate: true}
		}
	}
	if c.IfMatch != nil && c.IfMatch.String() != s.tail() && !(c.IfMatch.IsZero() && len(s.appends) == 1) {
		return rejects(TailMoved)
	}
	if c.Seq != "" && c.Seq <= s.seq {
		return rejects(SeqConflict)
	}
	if c.Producer != nil {
		s.producers[c.Producer.ID] = ProducerState{c.Producer.Epoch, c.Producer.Seq}
	}
	if c.Seq != "" {
		s.seq = c.Seq
	}
	if c.Close {
		s.closed, s.closedBy = true, c.Producer
	}
	s.renew(m.now)
	return expectation{stream: s, added: payloadAppends(c.Body)}
}

// payloadAppends splits a payload into its messages.
func payloadAppends(p Payload) []modelAppend {
	if len(p.Data) == 0 {
		return nil
	}
	if p.Messages == nil {
		return []modelAppend{{messages: []string{string(p.Data)}}}
	}
	var a modelAppend
	for rest := p.Data; len(rest) > 0; {
		n := p.Messages[len(a.messages)]
		a.messages, rest = append(a.messages, string(rest[:n])), rest[n:]
	}
	return []modelAppend{a}
}

func (m *model) create(c Create) expectation {
	if s := m.find(c.Name); s != nil {
		if s.deleted {
			return rejects(PathSoftDeleted)
		}
		if !s.matches(c) {
			return rejects(ConfigMismatch)
		}
		s.renew(m.now)
		return expectation{stream: s}
	}
	s := &modelStream{
		name: c.Name, typ: c.ContentType, life: c.Lifetime, closed: c.Closed, retention: c.Retention,
		producers: map[string]ProducerState{},
	}
	added := payloadAppends(c.Body)
	if c.Fork != nil {
		prefix, codes := m.fork(c, s)
		if codes != nil {
			return rejects(codes...)
		}
		added = append(prefix, added...)
		s.source.forks++
	} else {
		s.appends = []modelAppend{{}}
	}
	if s.typ == "" {
		s.typ = DefaultContentType
	}
	if at := s.life.ExpiresAtText(); at != "" {
		parsed, _ := time.Parse(time.RFC3339, at)
		s.deadline = TimeOf(parsed)
	}
	s.renew(m.now)
	m.streams[c.Name] = s
	return expectation{stream: s, created: true, added: added}
}

func (s *modelStream) matches(c Create) bool {
	switch {
	case c.ContentType != "" && c.ContentType != s.typ, c.ContentType == "" && c.Fork == nil && s.typ != DefaultContentType:
		return false
	case c.Retention != s.retention:
		return false
	case c.Closed != s.closed, (c.Fork == nil) != (s.source == nil):
		return false
	case !c.Lifetime.Equal(s.life) && !(c.Fork != nil && c.Lifetime.IsNone() && s.inherits):
		return false
	case c.Fork == nil:
		return true
	}
	at := ""
	if c.Fork.Offset != nil {
		at = c.Fork.Offset.String()
	}
	start := s.forkPoint == s.appends[0].token && c.Fork.Offset != nil && c.Fork.Offset.IsZero()
	return c.Fork.Source == s.source.name && (at == "" || at == s.forkPoint || start) && c.Fork.SubOffset == s.sub
}

func (m *model) fork(c Create, s *modelStream) (prefix []modelAppend, codes []Code) {
	source := m.find(c.Fork.Source)
	switch {
	case source == nil:
		return nil, []Code{ForkSourceNotFound}
	case source.deleted:
		return nil, []Code{ForkSourceDeleted}
	case c.ContentType != "" && c.ContentType != source.typ:
		return nil, []Code{ForkTypeMismatch}
	}
	at := len(source.appends) - 1
	if o := c.Fork.Offset; o != nil && o.IsZero() {
		at = 0
	} else if o != nil {
		token := o.String()
		if at = slices.IndexFunc(source.appends, func(a modelAppend) bool { return a.token == token }); at < 0 {
			if token > source.tail() {
				return nil, []Code{InvalidOffset, ForkOffsetBeyondTail}
			}
			if token < source.appends[source.trimmed].token {
				return nil, []Code{InvalidOffset, Trimmed}
			}
			return nil, []Code{InvalidOffset}
		}
	}
	if at < source.trimmed {
		return nil, []Code{Trimmed}
	}
	s.trimmed = source.trimmed
	if sub := int(c.Fork.SubOffset); sub > 0 {
		if at+1 == len(source.appends) {
			return nil, []Code{InvalidSubOffset}
		}
		messages := source.appends[at+1].messages
		if !source.typ.JSON() {
			if sub > len(messages[0]) {
				return nil, []Code{InvalidSubOffset}
			}
			messages, sub = []string{messages[0][:sub]}, 1
		}
		if sub > len(messages) {
			return nil, []Code{InvalidSubOffset}
		}
		prefix = []modelAppend{{messages: messages[:sub]}}
	}
	s.source, s.typ, s.sub, s.forkPoint = source, source.typ, c.Fork.SubOffset, source.appends[at].token
	s.appends = slices.Clone(source.appends[:at+1])
	if c.Lifetime.IsNone() {
		s.life, s.inherits = source.life, !source.life.IsNone()
	}
	return prefix, nil
}

// The test executes random commands with Decide and with the model, and compares all results and
// all data.
func TestRulesMatchASimpleModel(t *testing.T) {
	tiers.Require(t, tiers.CI)
	for seed := range uint64(4) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := newReplica(t)
			m := &model{now: r.now, streams: map[Name]*modelStream{}}
			g := &generator{Rand: rand.New(rand.NewPCG(seed, 7)), t: t, model: m}
			codes, accepted := map[Code]int{}, 0
			for step := range *modelSteps {
				if g.IntN(4) == 0 {
					r.now += Time(g.IntN(700))
					m.now = r.now
				}
				c := g.command()
				want := m.expect(c)
				got := r.do(c)
				if got.Rejection != nil {
					codes[got.Rejection.Code]++
				} else {
					accepted++
				}
				compare(t, step, m.now, c, got, want)
				for name, s := range m.streams {
					if real := r.streams[name]; real == nil || real.SoftDeleted != s.deleted || real.Closed != s.closed ||
						!s.deleted && r.body(real) != s.body() { // Only the forks of a deleted stream read its data.
						t.Fatalf("step %d, after %T %+v: %q is %+v, the model has %+v", step, c, c, name, real, s)
					}
				}
				if len(r.streams) != len(m.streams) {
					t.Fatalf("step %d, after %+v: %d streams, the model has %d", step, c, len(r.streams), len(m.streams))
				}
			}
			// Every rule must have been tested.
			for _, code := range []Code{NotFound, Gone, ConfigMismatch, PathSoftDeleted, ContentTypeMismatch, SeqConflict,
				Closed, ProducerFenced,
				EpochNotAtZero, ProducerGap, ForkSourceNotFound, ForkSourceDeleted, ForkTypeMismatch, ForkOffsetBeyondTail,
				InvalidSubOffset, InvalidOffset, TailMoved, Trimmed} {
				if codes[code] == 0 {
					t.Errorf("no command was rejected with code %d", code)
				}
			}
			t.Logf("%d accepted; rejected by code: %v", accepted, codes)
		})
	}
}

func compare(t *testing.T, step int, now Time, c Command, got Result, want expectation) {
	t.Helper()
	if rej := got.Rejection; rej != nil || want.codes != nil {
		if rej == nil || !slices.Contains(want.codes, rej.Code) {
			t.Fatalf("step %d: %T %+v: %+v, %v; want code %v", step, c, c, got.Outcome, rej, want.codes)
		}
		return
	}
	s, out := want.stream, got.Outcome
	if out.Created != want.created || out.Duplicate != want.duplicate {
		t.Fatalf("step %d: %T %+v: %+v; want created %v, duplicate %v", step, c, c, out, want.created, want.duplicate)
	}
	next := out.Next.String()
	if n := len(s.appends); n == 1 && s.appends[0].token == "" { // a new stream: its start offset is new, too
		s.appends[0].token = Offset{Incarnation: out.Next.Incarnation, Pos: 0}.String()
	}
	whole := uint64(0)
	for _, a := range s.appends {
		whole += a.size()
	}
	for i, a := range want.added { // for a fork with a body, only the last of two offsets is returned
		a.token = next
		if i < len(want.added)-1 {
			a.token = Offset{Incarnation: out.Next.Incarnation, Pos: whole + a.size()}.String()
		}
		if a.token <= s.tail() {
			t.Fatalf("step %d: %T %+v: offset %s after %s", step, c, c, a.token, s.tail())
		}
		a.at, whole = now, whole+a.size()
		s.appends = append(s.appends, a)
	}
	if next != s.tail() || out.Closed != s.closed {
		t.Fatalf("step %d: %T %+v: next %s, closed %v; want %s, %v", step, c, c, next, out.Closed, s.tail(), s.closed)
	}
	if _, trims := c.(Trim); trims && out.Earliest.String() != s.appends[s.trimmed].token {
		t.Fatalf("step %d: %+v: earliest offset %v, want %s", step, c, out.Earliest, s.appends[s.trimmed].token)
	}
	a, isAppend := c.(Append)
	if isAppend && a.Producer != nil {
		if want := s.producers[a.Producer.ID]; out.Producer == nil || *out.Producer != want {
			t.Fatalf("step %d: %+v: producer %v, want %v", step, c, out.Producer, want)
		}
	}
}

// generator creates random commands with valid names, offsets and sequence numbers most of the
// time.
type generator struct {
	*rand.Rand
	t     testing.TB
	model *model
}

func pick[T any](g *generator, of ...T) T { return of[g.IntN(len(of))] }

func (g *generator) name() Name { return Name(pick(g, "a", "b", "c", "d", "e", "f", "g", "h")) }

func (g *generator) command() Command {
	switch n := g.IntN(100); {
	case n < 20:
		return g.create(nil)
	case n < 42:
		return g.create(g.fork())
	case n < 84:
		return g.append()
	case n < 90:
		return Delete{Name: g.name()}
	case n < 92:
		return Touch{g.name()}
	case n < 98:
		return g.trim()
	}
	return Expire{g.name()}
}

func (g *generator) trim() Trim {
	c := Trim{Name: g.name()}
	if s := g.model.streams[c.Name]; s != nil && g.IntN(2) == 0 {
		at, err := ParseOffset(pick(g, s.appends[g.IntN(len(s.appends))].token, s.tail()))
		if err != nil {
			g.t.Fatal(err)
		}
		if at.String() >= s.appends[s.trimmed].token && g.IntN(12) == 0 { // offsets before the earliest one are not checked further
			at.Pos++
		}
		c.To = &at
	}
	return c
}

func (g *generator) retention() (r Retention) {
	if g.IntN(3) == 0 {
		r.Bytes = uint64(1 + g.IntN(20))
	}
	if g.IntN(4) == 0 {
		r.Age = uint64(1 + g.IntN(30))
	}
	return r
}

func (g *generator) payload(typ ContentType) Payload {
	if typ.JSON() {
		return jsonBody(g.t, pick(g, `1`, `[1, 22]`, `[{"a":1},[2],"x,"]`, `[]`))
	}
	return Payload{Data: []byte(pick(g, "x", "yy", "zzz", "wwwwwwww"))}
}

func (g *generator) lifetime() Lifetime {
	switch g.IntN(8) {
	case 0:
		return ttl(g.t, uint64(g.IntN(30)))
	case 1:
		return expiresAt(g.t, g.model.now+Time(g.IntN(40_000)-500))
	}
	return Lifetime{}
}

func (g *generator) create(f *Fork) Create {
	c := Create{Name: g.name(), Policy: Policy{Lifetime: g.lifetime(), Retention: g.retention()}, Fork: f, Closed: g.IntN(12) == 0}
	c.ContentType = pick[ContentType](g, "text/plain", "text/plain", "application/json", "")
	if f != nil && g.IntN(6) > 0 {
		c.ContentType = ""
	}
	body := c.ContentType
	if f != nil {
		if source := g.model.streams[f.Source]; source != nil {
			body = source.typ
		}
	}
	if g.IntN(2) == 0 {
		c.Body = g.payload(body)
	}
	if s := g.model.streams[c.Name]; s != nil && g.IntN(2) == 0 { // repeat the original request
		c.ContentType, c.Lifetime, c.Closed = s.typ, s.life, s.closed
		if s.source != nil {
			anchor, _ := ParseOffset(s.forkPoint)
			c.Fork = &Fork{Source: s.source.name, Offset: &anchor, SubOffset: s.sub}
			if g.IntN(3) == 0 {
				c.Fork.Offset = nil
			}
		} else if g.IntN(4) > 0 {
			c.Fork = nil
		}
	}
	return c
}

func (g *generator) fork() *Fork {
	f := &Fork{Source: g.name()}
	donor := g.model.streams[f.Source]
	if g.IntN(8) == 0 {
		donor = g.model.streams[g.name()]
	}
	if donor != nil && g.IntN(4) > 0 {
		o, err := ParseOffset(donor.appends[g.IntN(len(donor.appends))].token)
		if err != nil {
			g.t.Fatal(err)
		}
		switch g.IntN(12) {
		case 0:
			o = Offset{}
		case 1:
			o.Pos++
		case 2:
			o.Pos += 1000
		case 3:
			o.Incarnation++
		}
		f.Offset = &o
		if g.IntN(3) == 0 {
			f.SubOffset = uint64(g.IntN(5))
		}
	}
	return f
}

func (g *generator) append() Append {
	c := Append{Name: g.name(), ContentType: "text/plain", Close: g.IntN(15) == 0}
	s := g.model.streams[c.Name]
	if s != nil && g.IntN(10) > 0 {
		c.ContentType = s.typ
	}
	if !c.Close || g.IntN(2) == 0 {
		if c.Body = g.payload(c.ContentType); c.Body.Empty() { // package httpapi rejects empty arrays
			c.Body = Payload{Data: []byte("1,"), Messages: []uint32{2}}
		}
	}
	if g.IntN(4) == 0 {
		c.Seq = fmt.Sprint(g.IntN(30))
	}
	if s != nil && g.IntN(6) == 0 {
		c.IfMatch = &Offset{}
		if at, err := ParseOffset(s.appends[max(0, len(s.appends)-1-g.IntN(2))].token); err == nil && g.IntN(5) > 0 {
			c.IfMatch = &at
		}
	}
	if g.IntN(2) == 0 {
		c.Producer = &Producer{ID: pick(g, "p", "q"), Epoch: uint64(g.IntN(3)), Seq: uint64(g.IntN(3))}
		if s != nil && g.IntN(3) > 0 {
			if last, ok := s.producers[c.Producer.ID]; ok {
				c.Producer.Epoch, c.Producer.Seq = last.Epoch, last.LastSeq+uint64(g.IntN(2))
			}
		}
		if s != nil && s.closedBy != nil && g.IntN(2) == 0 {
			again := *s.closedBy
			c.Producer = &again
		}
	}
	return c
}
