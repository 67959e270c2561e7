package vitals

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// The names in the top lists appear in no metric and no log, because nothing could erase them there.

const (
	// TopTime is the longest time for which a node keeps a name. The lists cover at least half of it.
	TopTime = 10 * time.Minute
	// rowsShown is the length of a list for operators. A node reports rowsReported, so that a party whose requests are
	// spread over the members is still found.
	rowsShown, rowsReported = 10, 100

	// countersMax limits a list in each half of TopTime. An entry with more than one in 256 of the requests keeps its counter.
	countersMax  = 512
	nameBytesMax = 200
	// folderDepthMax is the number of enclosing folders, from the root, for which a request counts.
	folderDepthMax = 3

	// A node counts exactRequests in each checkInterval, and then a random one in sampleWeight.
	exactRequests = 256
	sampleWeight  = 64
)

// List names a top list. Each has its own counters, so that strangers cannot displace a refused backend.
type List string

// The lists of the busiest parties, and those of the most refused ones.
const (
	BusyClients List = "clients"
	BusyStreams List = "streams"
	BusyFolders List = "folders"

	RefusedBackends List = "backends"  // refused for their credential or their permissions
	RefusedByLimits List = "limits"    // refused by a limit
	RefusedRequests List = "requests"  // invalid requests, and refused access of all other clients
	Conflicts       List = "conflicts" // refused for the state of a stream
)

var allLists = []List{BusyClients, BusyStreams, BusyFolders, RefusedBackends, RefusedByLimits, RefusedRequests, Conflicts}

// Party is the kind of name in an Entry.
type Party string

// The values of Party.
const (
	Client Party = "client"
	Folder Party = "folder"
	Stream Party = "stream"
)

// Entry is what a list counts: a party, and the reason if it was refused.
type Entry struct {
	Party  Party  `json:"party"`
	Name   string `json:"name"`
	Reason string `json:"reason,omitempty"` // of the response
	Limit  string `json:"limit,omitempty"`  // the key of the setting that has refused the request
	Detail string `json:"detail,omitempty"` // explains a reason without a setting; contains nothing of the request
}

// Tally is the number of requests of an Entry within TopTime. It is too low if the list has had very many entries.
type Tally struct {
	Entry
	Count int64 `json:"count"`
}

// Top has the top lists of one node or of a cluster, each with the highest count first.
type Top struct {
	Requests int64            `json:"requests"` // of all clients
	Lists    map[List][]Tally `json:"lists"`
	Cut      []List           `json:"cut,omitempty"` // the lists from which SumTops has left out rows
}

// QuotedName returns the name with escapes for all characters that are invisible or control a terminal.
func (e Entry) QuotedName() string { return strconv.Quote(e.Name) }

func (t Tally) String() string {
	text := fmt.Sprintf("%s %s: %d × %s", t.Party, t.QuotedName(), t.Count, t.Reason)
	if why := cmp.Or(t.Limit, t.Detail); why != "" {
		text += " (" + why + ")"
	}
	return text
}

// Percent returns the share of all requests that a row has.
func (t Top) Percent(row Tally) int64 { return 100 * row.Count / max(t.Requests, row.Count, 1) }

// IsCut reports whether a list has more rows than it shows.
func (t Top) IsCut(list List) bool { return slices.Contains(t.Cut, list) }

// SumTops adds up the lists of several nodes.
func SumTops(tops []Top) Top {
	sum := Top{Lists: map[List][]Tally{}}
	for _, t := range tops {
		sum.Requests += t.Requests
		for list, rows := range t.Lists {
			sum.Lists[list] = append(sum.Lists[list], rows...)
		}
	}
	for _, list := range allLists {
		rows := highest(sum.Lists[list], rowsShown+1)
		if len(rows) > rowsShown {
			rows, sum.Cut = rows[:rowsShown], append(sum.Cut, list)
		}
		sum.Lists[list] = rows
	}
	return sum
}

// SumTallies adds up the rows that several nodes have in one list, and returns those to show.
func SumTallies(rows []Tally) []Tally { return highest(rows, rowsShown) }

// SampleRequest returns the weight for CountRequest, or 0 if the request need not be counted.
func (m *Monitor) SampleRequest() (weight int64) {
	switch {
	case m == nil:
	case m.top.exact.Load() < exactRequests: // Under load, the cores only read this value.
		m.top.exact.Add(1)
		return 1
	case rand.N(sampleWeight) == 0:
		return sampleWeight
	}
	return 0
}

// CountRequest counts a request for its client, and for its stream and its folders unless stream is "".
func (m *Monitor) CountRequest(client, stream string, weight int64) {
	m.top.add(BusyClients, Entry{Party: Client, Name: client}, weight)
	if stream == "" {
		return
	}
	m.top.add(BusyStreams, Entry{Party: Stream, Name: stream}, weight)
	for i, depth := 0, 0; i < min(len(stream), nameBytesMax) && depth < folderDepthMax; i++ {
		if stream[i] == '/' {
			m.top.add(BusyFolders, Entry{Party: Folder, Name: stream[:i+1]}, weight)
			depth++
		}
	}
}

// CountRefusalOf counts a refused request in a list.
func (m *Monitor) CountRefusalOf(list List, e Entry) {
	if m != nil {
		m.top.add(list, e, 1)
	}
}

// Top returns the lists of this node for SumTops.
func (m *Monitor) Top() Top {
	top := Top{Lists: map[List][]Tally{}}
	for _, list := range allLists {
		top.Lists[list] = m.Tallies(list)
	}
	m.top.mu.Lock()
	defer m.top.mu.Unlock()
	top.Requests = m.top.previous.requests + m.top.current.requests
	return top
}

// Tallies returns one list of this node for SumTallies.
func (m *Monitor) Tallies(list List) []Tally {
	t := &m.top
	t.mu.Lock()
	rows := append(t.previous.lists[list].rows(), t.current.lists[list].rows()...)
	t.mu.Unlock()
	return highest(rows, rowsReported)
}

// ForgetNames empties all lists. The erase of a folder needs it.
func (m *Monitor) ForgetNames() {
	t := &m.top
	t.mu.Lock()
	defer t.mu.Unlock()
	t.current, t.previous = period{}, period{}
}

// topLists has the counts of the two halves of TopTime.
type topLists struct {
	exact atomic.Int64 // requests that were counted without sampling since the last tick

	mu                sync.Mutex // guards the fields below
	current, previous period
	beganAt           time.Time // of current
}

type period struct {
	requests int64
	lists    map[List]counters
}

func (t *topLists) add(list List, e Entry, weight int64) {
	// The name can be a part of a request, whose memory is reused.
	e.Name = strings.Clone(strings.ToValidUTF8(e.Name[:min(len(e.Name), nameBytesMax)], "\uFFFD"))
	t.mu.Lock()
	defer t.mu.Unlock()
	p := &t.current
	if p.lists == nil {
		p.lists = map[List]counters{}
	}
	if p.lists[list] == nil {
		p.lists[list] = counters{}
	}
	if list == BusyClients {
		p.requests += weight
	}
	p.lists[list].add(e, weight)
}

// tick begins a checkInterval, and drops the older half of the counts when it is due.
func (t *topLists) tick() {
	t.exact.Store(0)
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Since(t.beganAt) >= TopTime/2 {
		t.current, t.previous, t.beganAt = period{}, t.current, time.Now()
	}
}

// counters finds the most frequent entries in fixed memory. It is the algorithm of Misra and Gries, but subtracts the median
// instead of 1. That frees half of the counters at once, so an addition of any weight has a constant cost on average.
type counters map[Entry]int64

func (c counters) add(e Entry, weight int64) {
	if c[e] == 0 {
		weight = 1 // One sampled request does not show that there were others.
	}
	c[e] += weight
	if len(c) <= countersMax {
		return
	}
	median := slices.Sorted(maps.Values(c))[len(c)/2]
	for other, n := range c {
		if n > median {
			c[other] = n - median
		} else {
			delete(c, other)
		}
	}
}

func (c counters) rows() []Tally {
	rows := make([]Tally, 0, len(c))
	for e, n := range c {
		rows = append(rows, Tally{e, n})
	}
	return rows
}

// highest adds up the rows with the same entry, and returns the n highest counts.
func highest(rows []Tally, n int) []Tally {
	sums := counters{}
	for _, r := range rows {
		sums[r.Entry] += r.Count
	}
	rows = sums.rows()
	slices.SortFunc(rows, func(a, b Tally) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Party, b.Party),
			cmp.Compare(a.Reason, b.Reason), cmp.Compare(a.Limit, b.Limit), cmp.Compare(a.Detail, b.Detail))
	})
	return rows[:min(len(rows), n)]
}
