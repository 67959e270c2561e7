package replica

import (
	"cmp"
	"iter"
	"slices"

	"mainstem/stream"
)

// Quota is a valid httpapi.FolderQuota. In this package, the name of its folder has no final slash. The stream with
// this name belongs to the folder, because the pattern users/ann/** permits users/ann too.
type Quota struct {
	Pattern    stream.Pattern // of the folders
	BytesMax   int64
	StreamsMax int
}

func (q *Quota) depth() int { return len(q.Pattern.Segments()) }

// Quotas are sorted by their depth, the deepest first.
type Quotas []Quota

// NewQuotas sorts a list in which an earlier quota has priority.
func NewQuotas(list []Quota) Quotas {
	slices.SortStableFunc(list, func(a, b Quota) int { return cmp.Compare(b.depth(), a.depth()) })
	return list
}

// Of returns the folders of a stream that have a quota, the innermost first. A folder has the first quota that
// matches it.
func (all Quotas) Of(name stream.Name) iter.Seq2[stream.Name, *Quota] {
	return func(yield func(stream.Name, *Quota) bool) {
		depth, folder := 0, stream.Name("")
		for i := range all {
			q := &all[i]
			if q.depth() != depth {
				depth, folder = q.depth(), firstSegments(name, q.depth())
			}
			if folder == "" || !q.Pattern.Match(folder) {
				continue
			}
			if !yield(folder, q) {
				return
			}
			folder = ""
		}
	}
}

// firstSegments returns the first n segments of a name, or the name if it has no more.
func firstSegments(name stream.Name, n int) stream.Name {
	for i := range len(name) {
		if name[i] == '/' {
			n--
		}
		if n == 0 {
			return name[:i]
		}
	}
	return name
}

// fitsBytes and fitsStreams report whether a folder has room for a growth.
func (q *Quota) fitsBytes(used, growth stream.Usage) bool {
	return q.BytesMax == 0 || growth.Bytes == 0 || used.Bytes+growth.Bytes <= uint64(q.BytesMax)
}

func (q *Quota) fitsStreams(used, growth stream.Usage) bool {
	return q.StreamsMax == 0 || growth.Count == 0 || used.Count+growth.Count <= uint64(q.StreamsMax)
}
