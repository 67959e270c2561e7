package httpapi

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"mainstem/auth"
	"mainstem/stream"
)

// folderQuotasMax limits the patterns that one write is compared with.
const folderQuotasMax = 1000

// FolderQuota limits what each folder that matches Folders stores. 0 means no limit.
type FolderQuota struct {
	Folders    string // such as users/*/
	BytesMax   int64  // of data and state
	StreamsMax int
}

// Validate returns an error that describes an invalid value.
func (q FolderQuota) Validate() error {
	_, err := q.compile()
	return err
}

// quota is a valid FolderQuota. In this package, the name of its folder has no final slash. The stream with
// this name belongs to the folder, because the pattern users/ann/** permits users/ann too.
type quota struct {
	FolderQuota
	pattern stream.Pattern
}

func (q FolderQuota) compile() (quota, error) {
	text, isFolder := strings.CutSuffix(q.Folders, "/")
	switch {
	case strings.Contains(text, "**"):
		return quota{}, fmt.Errorf("the folders %q contain **; a quota includes all streams below its folder, as in users/*/", q.Folders)
	case strings.ContainsAny(text, "{}"):
		return quota{}, fmt.Errorf("the folders %q contain a brace; a quota has no claims, so write * for the segment "+
			"of each user, as in users/*/", q.Folders)
	case strings.HasPrefix(q.Folders, "/"):
		return quota{}, fmt.Errorf("the folders %q begin with a slash; use the start of the names of streams, as in users/*/", q.Folders)
	case !isFolder:
		return quota{}, fmt.Errorf("the folders %q do not end with a slash; write them as in users/*/", q.Folders)
	case q.BytesMax < 0 || q.StreamsMax < 0 || q.BytesMax == 0 && q.StreamsMax == 0:
		return quota{}, fmt.Errorf("the quota of %q needs a positive limit for bytes, for streams, or for both", q.Folders)
	}
	pattern, err := stream.ParsePattern(text)
	return quota{q, pattern}, err
}

func (q *quota) depth() int { return len(q.pattern.Segments()) }

// quotas are sorted by their depth, the deepest first.
type quotas []quota

func compileQuotas(given []FolderQuota) (all quotas, err error) {
	if len(given) > folderQuotasMax {
		return nil, errors.New("there are more than 1000 quotas; use patterns with *")
	}
	for i, g := range given {
		q, err := g.compile()
		if err != nil {
			return nil, fmt.Errorf("quota %d: %w", i+1, err)
		}
		if j := slices.IndexFunc(all, func(earlier quota) bool { return earlier.pattern.Covers(q.pattern) }); j >= 0 {
			return nil, fmt.Errorf("quota %d (%q) never applies, because quota %d (%q) matches all its folders; "+
				"move it before that quota, or join the two", i+1, g.Folders, j+1, all[j].Folders)
		}
		all = append(all, q)
	}
	slices.SortStableFunc(all, func(a, b quota) int { return cmp.Compare(b.depth(), a.depth()) })
	return all, nil
}

// of returns the folders of a stream that have a quota, the innermost first. A folder has the first quota that
// matches it.
func (all quotas) of(name stream.Name) iter.Seq2[stream.Name, *quota] {
	return func(yield func(stream.Name, *quota) bool) {
		depth, folder := 0, stream.Name("")
		for i := range all {
			q := &all[i]
			if q.depth() != depth {
				depth, folder = q.depth(), firstSegments(name, q.depth())
			}
			if folder == "" || !q.pattern.Match(folder) {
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
func (q *quota) fitsBytes(used, growth stream.Usage) bool {
	return q.BytesMax == 0 || growth.Bytes == 0 || used.Bytes+growth.Bytes <= uint64(q.BytesMax)
}

func (q *quota) fitsStreams(used, growth stream.Usage) bool {
	return q.StreamsMax == 0 || growth.Count == 0 || used.Count+growth.Count <= uint64(q.StreamsMax)
}

// quotaUsage is the member quota of a folderUsage. Its figures are those of the whole folder on each page.
type quotaUsage struct {
	BytesMax   int64  `json:"max_bytes,omitempty"`
	StreamsMax int    `json:"max_streams,omitempty"`
	Bytes      uint64 `json:"used_bytes"`
	Streams    uint64 `json:"used_streams"`
}

// describeQuota returns the quota of a prefix. The result is nil if the prefix is no folder with a quota, or if
// the client may not read the whole folder. The caller holds a unit of limits.scans.
func (l *listRequest) describeQuota(prefix string) (*quotaUsage, error) {
	name, isFolder := strings.CutSuffix(prefix, "/")
	for folder, q := range l.server.quotas.of(stream.Name(name)) {
		if !isFolder || string(folder) != name {
			break
		}
		all, err := stream.ParsePattern(stream.ExactPattern(folder).String() + "/*/**")
		if l.principal != nil && (err != nil || !l.principal.CanAll(auth.Read, all)) {
			break
		}
		used, err := l.server.database.FolderUsage(folder)
		return &quotaUsage{q.BytesMax, q.StreamsMax, used.Bytes, used.Count}, err
	}
	return nil, nil
}
