package chaos

import (
	"slices"
	"sort"
	"strings"
)

// validate checks the operations of a history.
func validate(ops []op) *validation {
	v := newValidation()
	byStream := map[string][]op{}
	v.checkAppendsDuringFaults(ops)
	for _, o := range ops {
		if o.Kind == opFault {
			continue
		}
		v.count(o)
		byStream[o.Stream] = append(byStream[o.Stream], o)
	}
	owned := newOwnedStreams(ops)
	for _, name := range sortedKeys(byStream) {
		all := byStream[name]
		end, ok := v.replicas(name, all)
		switch {
		case !ok:
		case strings.HasPrefix(name, "reg/"):
			v.register(name, all)
		case strings.HasPrefix(name, "owned/"):
			v.ownedStream(name, owned, end)
		default:
			validateData(v, name, all, end)
		}
	}
	return v
}

// checkAppendsDuringFaults checks that appends through other nodes succeed while a single node has
// a fault, also without producer headers and retries. Appends during several faults may fail.
func (v *validation) checkAppendsDuringFaults(ops []op) {
	var faults []op
	for _, o := range ops {
		if o.Kind == opFault {
			faults = append(faults, o)
		}
	}
	for _, o := range ops {
		if o.Kind != opAppend || o.Result == resultOK || o.Status == 409 {
			continue
		}
		var during []op
		for _, f := range faults {
			if o.Call < f.Return && f.Call < o.Return {
				during = append(during, f)
			}
		}
		if len(during) == 1 && during[0].Node != "" && during[0].Node != o.Node {
			v.fail(faultRejected, "%s: %s of %s at %s was %s (%d %s) from %d to %d, and only %s had a fault",
				o.Stream, o.Kind, o.Client, o.Node, o.Result, o.Status, o.Error, o.Call, o.Return, during[0].Node)
		}
	}
}

func (v *validation) count(o op) {
	if o.Kind == opFinal || o.Kind == opFault {
		return
	}
	v.operations++
	switch o.Kind {
	case opRead, opHead:
		v.reads++
		if o.UpToDate {
			v.upToDate++
		}
	case opTail:
		v.liveReads++
	default:
		switch o.Result {
		case resultOK:
			v.acked++
		case resultRejected:
			v.rejected++
		case resultUnknown:
			v.unknown++
		}
	}
}

// replicas checks that all nodes have the same final content, and returns it.
func (v *validation) replicas(name string, ops []op) (end op, ok bool) {
	for _, o := range ops {
		if o.Kind != opFinal {
			continue
		}
		if !ok {
			end, ok = o, true
		}
		if o.Status != end.Status || o.Hash != end.Hash || o.Bytes != end.Bytes || o.Next != end.Next ||
			o.Closed != end.Closed {
			v.fail(faultReplicas, "%s: %s has status %d, %d bytes to %s (closed %v), and %s has status %d, %d bytes to %s "+
				"(closed %v)", name,
				end.Node, end.Status, end.Bytes, end.Next, end.Closed, o.Node, o.Status, o.Bytes, o.Next, o.Closed)
		}
	}
	if !ok {
		v.fail(faultIncomplete, "%s: the final content is unknown", name)
	}
	return end, ok
}

func sortedKeys[V any](m map[string]V) []string {
	keys := make([]string, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}

// knownTail has the highest position of a stream that clients knew at each time.
type knownTail struct {
	times     []int64 // ascending
	positions []int   // the highest position in all responses until then
}

// newKnownTail returns the known tail for the times and positions of responses.
func newKnownTail(times []int64, positions []int) knownTail {
	order := make([]int, len(times))
	for i := range order {
		order[i] = i
	}
	sort.Slice(order, func(i, j int) bool { return times[order[i]] < times[order[j]] })
	var k knownTail
	highest := 0
	for _, i := range order {
		highest = max(highest, positions[i])
		k.times = append(k.times, times[i])
		k.positions = append(k.positions, highest)
	}
	return k
}

// before returns the highest position in the responses before a time.
func (k knownTail) before(t int64) int {
	n := sort.Search(len(k.times), func(i int) bool { return k.times[i] >= t })
	if n == 0 {
		return 0
	}
	return k.positions[n-1]
}
