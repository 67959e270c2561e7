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
	// A streak ends after four of its mean pauses without a failure, or more than its longest one, within these bounds.
	silenceMin, silenceMax = 20 * time.Second, 2 * time.Minute
	// halfLife lets few successes end a long streak.
	halfLife = 10 * time.Second

	// A streak ends when the weight of the other attempts exceeds that of its failures.
	failureWeight  = 3
	successWeight  = 9 * failureWeight // nine of ten attempts must fail
	noiseWeight    = 2 * failureWeight
	otherUseWeight = 1 // of the success of another operation: a quarter of the attempts must fail

	// rareShare is the number of successes of other verbs for each failure, above which one user of a backend can be the cause.
	rareShare = 20

	manySources = 3 // see Failure.SeverityOfMany
	guessesMin  = 4 // A source with this number of repeated claims tries a list.
	claimsMax   = 8 // streaks of one source
	sightsMin   = 4 // of a claim before it gets a streak

	streaksMax    = 256 // in each of the three rooms
	streaksListed = 8

	sightSlots, servedSlots, ownerSlots = 1 << 16, 1 << 12, 1 << 12

	servedProbes = 4
)

// Operation is what a request does. The zero value stands for all operations.
type Operation struct {
	Verb   string // completes "attempts to", such as "append"
	Depth  int    // of the name of the stream, which tells apart the uses that an application has for one verb
	IsRead bool
}

// Failure is an attempt of a client that has failed. Texts from the client must be quoted and short.
type Failure struct {
	Who    string // completes "nearly all attempts", such as `with the API key "app"`
	Secret string // tells apart attempts with the same Who; only its hash is kept
	Cause  string
	Fix    string
	Kind   *conditions.Kind // nil: conditions.AttemptsFail

	// Owner is the name under which CountSuccess and CountNoise count against the streak. "": nothing does.
	Owner string
	// Operation gives the failure a streak of its own, which can stand while other operations succeed.
	Operation Operation
	// IgnoresReads keeps successful reads from counting against the streak of an Operation.
	IgnoresReads bool
	// Target is set if a stranger varies only what it asks for. The streak is a notice until a target has been repeated.
	// Only its hash is kept.
	Target string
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
func (m *Monitor) CountSuccess(owner string, operation Operation) {
	if m == nil {
		return
	}
	s := m.streaks
	hash := s.hash(owner)
	if slot := s.servedSlot(hash); slot.Load() != hash {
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
	return m.streaks.servedSlot(hash).Load() == hash
}

// servedSlot returns the slot that has a hash, or should get it. Owners replace each other only in a crowded table.
func (s *streaks) servedSlot(hash uint64) *atomic.Uint64 {
	for i := range uint64(servedProbes) {
		slot := &s.served[(hash+i)%servedSlots]
		if found := slot.Load(); found == hash || found == 0 {
			return slot
		}
	}
	return &s.served[hash%servedSlots]
}

// streaks has the streaks of a node in bounded memory.
type streaks struct {
	seed   maphash.Seed
	start  time.Time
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
	room      room
	kind      *conditions.Kind
	who       string
	secret    uint64
	operation Operation
}

// evidence is an attempt that counts against streaks.
type evidence struct {
	weight         int
	operation      Operation
	isOfConnection bool // It concerns only the streaks with Failure.IsOfConnection.
}

// sight counts a claim that has no streak yet. Claims that do not repeat only overwrite each other.
type sight struct {
	fingerprint, count uint16
	first              uint32 // in seconds since streaks.start
}

type streak struct {
	id       streakID
	owner    uint64   // 0 for none
	sources  []uint64 // the first manySources
	majority Failure  // with the most frequent cause, by the algorithm of Boyer and Moore
	lead     int      // of majority

	count                 int
	first, last, halvedAt time.Time
	failed, others        int // weights
	otherVerbs            int // the weight of the successes that only lower the severity
	longestPause          time.Duration
	hasRepeatedTarget     bool
}

func newStreaks(list *conditions.List) *streaks {
	s := &streaks{seed: maphash.MakeSeed(), start: time.Now(), byID: map[streakID]*streak{}, byOwner: map[uint64][]*streak{},
		bySource: map[uint64]int{}}
	for _, k := range []*conditions.Kind{conditions.AttemptsFail, conditions.UsersForbidden} {
		list.Watch(k, func() []conditions.Fault { return s.faults(k) })
	}
	return s
}

func (s *streaks) hash(text string) uint64 { return maphash.String(s.seed, text) }

func (s *streaks) fail(f Failure) {
	id := streakID{f.room(), cmp.Or(f.Kind, conditions.AttemptsFail), f.Who, s.hash(f.Secret), f.Operation}
	source, now := s.hash(f.Source), time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.byID[id]
	isTargetRepeated := f.Target == "" || s.see(s.hash(f.Source+" "+f.Target), now).isRepeated()
	if st == nil {
		seen := sights{first: now}
		if f.IsClaim {
			seen = s.see(s.hash(id.who)^id.secret, now)
		}
		if f.IsClaim && !seen.isRepeated() {
			s.weighLocked(source, evidence{weight: noiseWeight})
			return
		}
		if s.sizes[id.room] >= streaksMax || f.IsClaim && s.bySource[source] >= claimsMax {
			return
		}
		st = &streak{id: id, sources: []uint64{source}, first: now, last: now, halvedAt: now}
		if seen.earlier < sightsMin { // Otherwise, they belong to a streak that has ended.
			st.count, st.first = seen.earlier, seen.first
		}
		if f.Owner != "" {
			st.owner = s.hash(f.Owner)
		}
		s.add(st)
	}
	f.Secret, f.Owner, f.Source, f.Target = "", "", "", ""
	st.hasRepeatedTarget = st.hasRepeatedTarget || isTargetRepeated
	st.fail(f, source, now)
}

// sights are the sights of a claim before the current one.
type sights struct {
	earlier int // at most sightsMin
	first   time.Time
}

func (seen sights) isRepeated() bool { return seen.earlier+1 >= sightsMin }

// see counts the sight of a claim or a target. Sights that are too rare for a streak are forgotten.
func (s *streaks) see(hash uint64, now time.Time) sights {
	if s.sights == nil {
		s.sights = make([]sight, sightSlots)
	}
	slot, fingerprint, second := &s.sights[hash%sightSlots], uint16(hash>>48), uint32(now.Sub(s.start)/time.Second)
	age := time.Duration(second-slot.first) * time.Second
	if slot.count == 0 || slot.fingerprint != fingerprint || slot.count < sightsMin && age > silenceMax {
		*slot, age = sight{fingerprint: fingerprint, first: second}, 0
	}
	seen := sights{int(slot.count), now.Add(-age)}
	slot.count = min(slot.count+1, sightsMin)
	return seen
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
		switch only := st.id.operation; {
		case e.isOfConnection && !st.majority.IsOfConnection:
		case only.Verb == "", e.operation.Verb == "", e.operation == only:
			st.others += e.weight
		case e.operation.IsRead && st.majority.IgnoresReads:
		case e.operation.Verb == only.Verb, st.owner != st.sources[0]: // One source does not speak for a shared owner.
			st.others += otherUseWeight
		default:
			st.otherVerbs += otherUseWeight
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
			cmp.Compare(a.id.room, b.id.room), a.first.Compare(b.first), cmp.Compare(a.id.who, b.id.who),
			cmp.Compare(b.id.operation.Verb, a.id.operation.Verb))
	})
	for _, st := range lasting {
		isGuess := st.id.room != ofKnown && st.id.operation.Verb == "" && len(st.sources) < manySources &&
			s.bySource[st.sources[0]] >= guessesMin
		isListed := slices.ContainsFunc(faults, func(f conditions.Fault) bool { return f.Subject == st.id.who })
		if !isGuess && !isListed && len(faults) < streaksListed {
			faults = append(faults, st.fault())
		}
	}
	return faults
}

func (st *streak) fail(f Failure, source uint64, now time.Time) {
	st.fade(now)
	st.longestPause = max(st.longestPause, now.Sub(st.last))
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
		st.failed, st.others, st.otherVerbs = st.failed>>n, st.others>>n, st.otherVerbs>>n
		st.halvedAt = st.halvedAt.Add(n * halfLife)
	}
}

// silence returns the time without a failure after which the streak ends.
func (st *streak) silence() time.Duration {
	if st.count < lastingFailures {
		return silenceMax
	}
	return min(max(4*st.last.Sub(st.first)/time.Duration(st.count-1), st.longestPause*3/2, silenceMin), silenceMax)
}

func (st *streak) severity() conditions.Severity {
	switch {
	case !st.hasRepeatedTarget, st.otherVerbs > st.failed*rareShare/failureWeight:
		return conditions.Notice
	case st.otherVerbs > st.failed && st.majority.Severity == conditions.Warning: // The client may not need this operation.
		return conditions.Advice
	case len(st.sources) >= manySources:
		return cmp.Or(st.majority.SeverityOfMany, st.majority.Severity)
	}
	return st.majority.Severity
}

func (st *streak) fault() conditions.Fault {
	f, what := st.majority, "attempts"
	if f.Operation.Verb != "" {
		what += " to " + f.Operation.Verb
	}
	return conditions.Fault{Subject: f.Who, Severity: st.severity(), Fix: f.Fix,
		Cause: fmt.Sprintf("%d %s %s: %s", st.count, what, f.Who, f.Cause)}
}
