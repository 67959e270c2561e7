package vitals

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"mainstem/internal/conditions"
)

// A streak is a series of attempts of which nearly all have failed. It begins with a failure, so earlier successes do not
// delay it. It is a condition once it has lastingFailures within at least lastingTime.
const (
	lastingFailures = 5
	lastingTime     = 15 * time.Second
	// A streak ends after four of its mean pauses without a failure, within these bounds.
	silenceMin, silenceMax = 20 * time.Second, 2 * time.Minute
	// halfLife lets few successes end a long streak.
	halfLife = 10 * time.Second

	// A streak ends when the weight of the other attempts exceeds that of its failures.
	failureWeight  = 3
	successWeight  = 9 * failureWeight // nine of ten attempts must fail
	noiseWeight    = 2 * failureWeight
	otherUseWeight = 1 // of the success of another operation: a quarter of all attempts must fail

	manySources = 3 // see Failure.SeverityOfMany
	guessesMin  = 4 // A source with this number of repeated claims tries a list.
	claimsMax   = 8 // streaks of one source
	sightsMin   = 4 // of a claim before it gets a streak

	streaksMax    = 256 // in each of the three rooms
	streaksListed = 8

	sightSlots, servedSlots, ownerSlots = 1 << 16, 1 << 12, 1 << 12
)

// Failure is an attempt of a client that has failed. Texts from the client must be quoted and short.
type Failure struct {
	Who    string // completes "nearly all attempts", such as `with the API key "app"`
	Secret string // tells apart attempts with the same Who; only its hash is kept
	Cause  string
	Fix    string
	Kind   *conditions.Kind // nil: conditions.AttemptsFail

	// Owner is the name under which CountSuccess and CountNoise count against the streak. "": nothing does.
	Owner string
	// Operation is set if the cause concerns only one operation, such as appends.
	Operation string
	// Source is the client or its address. Only its hash is kept.
	Source string
	// IsClaim is true if a client can invent Who or Secret.
	IsClaim bool
	// IsOfConnection is true if the attempt has ended before its request was known.
	IsOfConnection bool
	// SeverityOfMany replaces Severity once manySources have failed.
	Severity, SeverityOfMany conditions.Severity
}

// room is one of the tables of streaks. Each has its own limit, so that strangers take no place from known clients.
type room int

const (
	ofKnown room = iota
	ofClaims
	ofStrangers
	roomCount
)

func (f Failure) room() room {
	switch {
	case !f.IsClaim:
		return ofKnown
	case f.Severity != conditions.Notice:
		return ofClaims
	}
	return ofStrangers
}

// CountFailure counts an attempt that has failed.
func (m *Monitor) CountFailure(f Failure) {
	if m != nil {
		m.streaks.fail(f)
	}
}

// CountSuccess counts an attempt of an owner that the node has served. It takes no lock unless the owner has a streak.
func (m *Monitor) CountSuccess(owner, operation string) {
	if m == nil {
		return
	}
	s := m.streaks
	hash := s.hash(owner)
	if slot := &s.served[hash%servedSlots]; slot.Load() != hash {
		slot.Store(hash)
	}
	s.weigh(hash, evidence{operation: operation, weight: successWeight})
}

// CountNoise counts an attempt from an address that no client of the protocol would make. The failures of a scanner thus
// form no streak.
func (m *Monitor) CountNoise(address string) {
	if m != nil {
		m.streaks.weigh(m.streaks.hash(address), evidence{weight: noiseWeight})
	}
}

// CountProbe is CountNoise for a request that a load balancer can also send. It only shows that connections work.
func (m *Monitor) CountProbe(address string) {
	if m != nil {
		m.streaks.weigh(m.streaks.hash(address), evidence{weight: noiseWeight, isOfConnection: true})
	}
}

// HasServed reports whether CountSuccess was called for an owner. Later owners can displace it.
func (m *Monitor) HasServed(owner string) bool {
	if m == nil {
		return false
	}
	hash := m.streaks.hash(owner)
	return m.streaks.served[hash%servedSlots].Load() == hash
}

// streaks has the streaks of a node in bounded memory.
type streaks struct {
	seed   maphash.Seed
	served [servedSlots]atomic.Uint64 // hashes of owners
	owners [ownerSlots]atomic.Int32   // numbers of streaks by the hash of their owner; written under mu

	mu       sync.Mutex // guards the fields below, and each streak
	byID     map[streakID]*streak
	byOwner  map[uint64][]*streak
	bySource map[uint64]int // numbers of the streaks of claims
	sizes    [roomCount]int
	sights   []sight // nil before the first claim
}

type streakID struct {
	room   room
	kind   *conditions.Kind
	who    string
	secret uint64
}

// evidence is an attempt that counts against streaks.
type evidence struct {
	weight         int
	operation      string // "" for all
	isOfConnection bool   // It concerns only the streaks with Failure.IsOfConnection.
}

// sight counts a claim that has no streak yet. Claims that do not repeat only overwrite each other.
type sight struct{ fingerprint, count uint16 }

type streak struct {
	id       streakID
	owner    uint64   // 0 for none
	sources  []uint64 // the first manySources
	majority Failure  // with the most frequent cause, by the algorithm of Boyer and Moore
	lead     int      // of majority

	count                 int
	first, last, halvedAt time.Time
	failed, others        int // weights
}

func newStreaks(list *conditions.List) *streaks {
	s := &streaks{seed: maphash.MakeSeed(), byID: map[streakID]*streak{}, byOwner: map[uint64][]*streak{}, bySource: map[uint64]int{}}
	for _, k := range []*conditions.Kind{conditions.AttemptsFail, conditions.UsersForbidden} {
		list.Watch(k, func() []conditions.Fault { return s.faults(k) })
	}
	return s
}

func (s *streaks) hash(text string) uint64 { return maphash.String(s.seed, text) }

func (s *streaks) fail(f Failure) {
	id := streakID{f.room(), cmp.Or(f.Kind, conditions.AttemptsFail), f.Who, s.hash(f.Secret)}
	source, now := s.hash(f.Source), time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.byID[id]
	if st == nil {
		if f.IsClaim && !s.isRepeated(id) {
			s.weighLocked(source, evidence{weight: noiseWeight})
			return
		}
		if s.sizes[id.room] >= streaksMax || f.IsClaim && s.bySource[source] >= claimsMax {
			return
		}
		st = &streak{id: id, sources: []uint64{source}, first: now, halvedAt: now}
		if f.Owner != "" {
			st.owner = s.hash(f.Owner)
		}
		s.add(st)
	}
	f.Secret, f.Owner, f.Source = "", "", ""
	st.fail(f, source, now)
}

// isRepeated counts the sight of a claim.
func (s *streaks) isRepeated(id streakID) bool {
	if s.sights == nil {
		s.sights = make([]sight, sightSlots)
	}
	hash := s.hash(id.who) ^ id.secret
	slot, fingerprint := &s.sights[hash%sightSlots], uint16(hash>>48)
	if slot.fingerprint != fingerprint {
		*slot = sight{fingerprint: fingerprint}
	}
	slot.count = min(slot.count+1, sightsMin)
	return slot.count == sightsMin
}

func (s *streaks) weigh(owner uint64, e evidence) {
	if s.owners[owner%ownerSlots].Load() == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.weighLocked(owner, e)
}

// weighLocked counts an attempt against the streaks of an owner.
func (s *streaks) weighLocked(owner uint64, e evidence) {
	for _, st := range slices.Backward(s.byOwner[owner]) { // remove moves only the later ones
		st.fade(time.Now())
		switch only := st.majority.Operation; {
		case e.isOfConnection && !st.majority.IsOfConnection:
		case only != "" && e.operation != "" && e.operation != only:
			st.others += otherUseWeight
		default:
			st.others += e.weight
		}
		if st.others > st.failed {
			s.remove(st)
		}
	}
}

func (s *streaks) add(st *streak) {
	s.byID[st.id] = st
	s.sizes[st.id.room]++
	if st.id.room != ofKnown {
		s.bySource[st.sources[0]]++
	}
	if st.owner != 0 {
		s.byOwner[st.owner] = append(s.byOwner[st.owner], st)
		s.owners[st.owner%ownerSlots].Add(1)
	}
}

func (s *streaks) remove(st *streak) {
	delete(s.byID, st.id)
	s.sizes[st.id.room]--
	if source := st.sources[0]; st.id.room != ofKnown {
		s.bySource[source]--
		if s.bySource[source] == 0 {
			delete(s.bySource, source)
		}
	}
	if st.owner != 0 {
		s.owners[st.owner%ownerSlots].Add(-1)
		s.byOwner[st.owner] = slices.DeleteFunc(s.byOwner[st.owner], func(o *streak) bool { return o == st })
		if len(s.byOwner[st.owner]) == 0 {
			delete(s.byOwner, st.owner)
		}
	}
}

// faults removes the streaks that have ended, and describes the most severe lasting ones of a kind.
func (s *streaks) faults(k *conditions.Kind) (faults []conditions.Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var lasting []*streak
	for _, st := range s.byID {
		switch {
		case time.Since(st.last) >= st.silence():
			s.remove(st)
		case st.id.kind == k && st.count >= lastingFailures && st.last.Sub(st.first) >= lastingTime:
			lasting = append(lasting, st)
		}
	}
	ranks := []conditions.Severity{conditions.Warning, conditions.Advice, conditions.Notice}
	slices.SortFunc(lasting, func(a, b *streak) int {
		return cmp.Or(cmp.Compare(slices.Index(ranks, a.severity()), slices.Index(ranks, b.severity())),
			cmp.Compare(a.id.room, b.id.room), a.first.Compare(b.first), cmp.Compare(a.id.who, b.id.who))
	})
	for _, st := range lasting {
		isGuess := st.id.room != ofKnown && len(st.sources) < manySources && s.bySource[st.sources[0]] >= guessesMin
		isListed := slices.ContainsFunc(faults, func(f conditions.Fault) bool { return f.Subject == st.id.who })
		if !isGuess && !isListed && len(faults) < streaksListed {
			faults = append(faults, st.fault())
		}
	}
	return faults
}

func (st *streak) fail(f Failure, source uint64, now time.Time) {
	st.fade(now)
	st.count, st.failed, st.last = st.count+1, st.failed+failureWeight, now
	if len(st.sources) < manySources && !slices.Contains(st.sources, source) {
		st.sources = append(st.sources, source)
	}
	switch {
	case st.lead == 0, st.majority.Cause == f.Cause:
		st.majority, st.lead = f, min(st.lead+1, lastingFailures) // The limit lets a new cause replace an old one soon.
	default:
		st.lead--
	}
}

func (st *streak) fade(now time.Time) {
	if n := now.Sub(st.halvedAt) / halfLife; n > 0 {
		st.failed, st.others, st.halvedAt = st.failed>>n, st.others>>n, st.halvedAt.Add(n*halfLife)
	}
}

// silence returns the time without a failure after which the streak ends.
func (st *streak) silence() time.Duration {
	if st.count < lastingFailures {
		return silenceMax
	}
	return min(max(4*st.last.Sub(st.first)/time.Duration(st.count-1), silenceMin), silenceMax)
}

func (st *streak) severity() conditions.Severity {
	if len(st.sources) >= manySources {
		return cmp.Or(st.majority.SeverityOfMany, st.majority.Severity)
	}
	return st.majority.Severity
}

func (st *streak) fault() conditions.Fault {
	f, what := st.majority, "attempts"
	if f.Operation != "" {
		what += " to " + f.Operation
	}
	return conditions.Fault{Subject: f.Who, Severity: st.severity(), Fix: f.Fix,
		Cause: fmt.Sprintf("%d %s %s: %s", st.count, what, f.Who, f.Cause)}
}
