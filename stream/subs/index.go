package subs

import (
	"slices"
	"sort"
	"strings"

	"mainstem/stream"
)

// Index finds the subscriptions whose pattern matches a name. It is a trie of pattern segments, so
// the cost of a search does not depend on the number of patterns that do not match.
type Index struct {
	root       trieNode
	count      int
	exclusions map[uint64][]Pattern // by subscription
}

// trieNode is the node that is reached by a sequence of segments.
type trieNode struct {
	literals map[string]*trieNode
	anyOne   *trieNode
	anyMany  *trieNode // matches any number of segments, including none
	repeats  bool      // the node was reached by **, so it also matches further segments
	numbers  []uint64  // subscriptions whose pattern ends here, in order
}

// Len returns the number of patterns.
func (x *Index) Len() int { return x.count }

// AddAll adds the patterns and exclusions of a subscription.
func (x *Index) AddAll(m Matcher, number uint64) {
	for _, p := range m.Include {
		x.Add(p, number)
	}
	if len(m.Exclude) > 0 {
		if x.exclusions == nil {
			x.exclusions = map[uint64][]Pattern{}
		}
		x.exclusions[number] = m.Exclude
	}
}

// RemoveAll undoes AddAll.
func (x *Index) RemoveAll(m Matcher, number uint64) {
	for _, p := range m.Include {
		x.Remove(p, number)
	}
	delete(x.exclusions, number)
}

// Add adds one pattern of a subscription.
func (x *Index) Add(p Pattern, number uint64) {
	at := &x.root
	for _, g := range p.Segments() {
		at = at.child(g)
	}
	i, _ := slices.BinarySearch(at.numbers, number)
	at.numbers = slices.Insert(at.numbers, i, number)
	x.count++
}

func (at *trieNode) child(g stream.Segment) *trieNode {
	switch g.Kind {
	case stream.AnyOne:
		if at.anyOne == nil {
			at.anyOne = &trieNode{}
		}
		return at.anyOne
	case stream.AnyMany:
		if at.anyMany == nil {
			at.anyMany = &trieNode{repeats: true}
		}
		return at.anyMany
	}
	next := at.literals[g.Text]
	if next == nil {
		next = &trieNode{}
		if at.literals == nil {
			at.literals = map[string]*trieNode{}
		}
		at.literals[g.Text] = next
	}
	return next
}

// Remove removes the pattern of a subscription.
func (x *Index) Remove(p Pattern, number uint64) {
	if x.root.remove(p.Segments(), number) {
		x.count--
	}
}

func (at *trieNode) remove(segments []stream.Segment, number uint64) (found bool) {
	if len(segments) == 0 {
		i := slices.Index(at.numbers, number)
		if i < 0 {
			return false
		}
		at.numbers = slices.Delete(at.numbers, i, i+1)
		return true
	}
	g := segments[0]
	next := at.next(g)
	if next == nil || !next.remove(segments[1:], number) {
		return false
	}
	if next.isEmpty() {
		switch g.Kind {
		case stream.AnyOne:
			at.anyOne = nil
		case stream.AnyMany:
			at.anyMany = nil
		default:
			delete(at.literals, g.Text)
		}
	}
	return true
}

// next returns the node after a segment, or nil.
func (at *trieNode) next(g stream.Segment) *trieNode {
	switch g.Kind {
	case stream.AnyOne:
		return at.anyOne
	case stream.AnyMany:
		return at.anyMany
	}
	return at.literals[g.Text]
}

func (at *trieNode) isEmpty() bool {
	return len(at.literals) == 0 && at.anyOne == nil && at.anyMany == nil && len(at.numbers) == 0
}

// Match returns up to limit subscriptions whose pattern matches name and whose number is greater
// than above, in the order of their numbers. It visits a node at most once for each segment of name.
func (x *Index) Match(name stream.Name, above uint64, limit int) []uint64 {
	if x.count == 0 {
		return nil
	}
	var now, next []*trieNode
	repeating := map[*trieNode]bool{} // the ** nodes in now; they match all further segments
	now = appendReachable(now, &x.root, repeating)
	for part := range strings.SplitSeq(string(name), "/") {
		next = next[:0]
		for _, at := range now {
			if at.repeats {
				next = append(next, at)
			}
			if p := at.literals[part]; p != nil {
				next = appendReachable(next, p, repeating)
			}
			if at.anyOne != nil {
				next = appendReachable(next, at.anyOne, repeating)
			}
		}
		now, next = next, now
	}
	var found []uint64
	for _, at := range now {
		first := sort.Search(len(at.numbers), func(i int) bool { return at.numbers[i] > above })
		before := len(found)
		for _, number := range at.numbers[first:] {
			if len(found)-before == limit {
				break
			}
			if !matchesAny(x.exclusions[number], name) {
				found = append(found, number)
			}
		}
	}
	slices.Sort(found)
	found = slices.Compact(found)
	return found[:min(limit, len(found))]
}

// Count returns the number of subscriptions with exactly this pattern.
func (x *Index) Count(p Pattern) int {
	at := &x.root
	for _, g := range p.Segments() {
		if at = at.next(g); at == nil {
			return 0
		}
	}
	return len(at.numbers)
}

// appendReachable adds a node, and the ** nodes that follow it without a segment unless repeating
// contains them. Other nodes need no such check, because only their parent leads to them.
func appendReachable(list []*trieNode, at *trieNode, repeating map[*trieNode]bool) []*trieNode {
	list = append(list, at)
	for at = at.anyMany; at != nil && !repeating[at]; at = at.anyMany {
		list, repeating[at] = append(list, at), true
	}
	return list
}
