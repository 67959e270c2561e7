package folders

import (
	"strings"

	"mainstem/auth"
	"mainstem/stream"
)

// usagePage is the body of GET /v1/streams?usage=true. A client adds up the pages.
type usagePage struct {
	Usage   folderUsage   `json:"usage"`
	Folders []folderUsage `json:"folders"` // the first one can continue the last one of the previous page
	Next    string        `json:"next,omitempty"`
}

type folderUsage struct {
	Name        string      `json:"name"`
	Streams     uint64      `json:"streams"`
	SizeBytes   uint64      `json:"size_bytes"`
	KeptBytes   uint64      `json:"kept_bytes,omitempty"` // only for forks
	LastWriteAt string      `json:"last_write_at,omitempty"`
	Quota       *quotaUsage `json:"quota,omitempty"`

	lastWrite stream.Time
}

func (u *folderUsage) add(s *stream.State) {
	u.KeptBytes += s.BytesForForks()
	if s.SoftDeleted {
		return
	}
	u.Streams++
	u.SizeBytes += sizeOf(s)
	if at := lastWriteOf(s); at > u.lastWrite {
		u.lastWrite, u.LastWriteAt = at, formatTime(at)
	}
}

// usage adds up the next listScanMax streams that the client may read, in at most q.limit folders.
func (l *listRequest) usage() (usagePage, error) {
	q := l.query
	page := usagePage{Usage: folderUsage{Name: q.prefix}, Folders: []folderUsage{}}
	scanned, last := 0, stream.Name("")
	q.folders = true
	err := l.listRanges(l.readableRanges(q.prefix), q.after, func(name stream.Name, state *stream.State) bool {
		folder, n := string(q.folderOf(name)), len(page.Folders)
		counts := l.selects(name, state) || state.SoftDeleted && state.BytesForForks() > 0 && l.CanRead(name)
		isNew := counts && folder != "" && (n == 0 || page.Folders[n-1].Name != folder)
		if scanned == listScanMax || isNew && n == q.limit {
			page.Next = l.api.positionAfter(l.Context, last)
			return false
		}
		if scanned, last = scanned+1, name; isNew {
			page.Folders = append(page.Folders, folderUsage{Name: folder})
		}
		if counts {
			page.Usage.add(state)
		}
		if counts && folder != "" {
			page.Folders[len(page.Folders)-1].add(state)
		}
		return true
	})
	if err != nil {
		return page, err
	}
	for i := range page.Folders {
		if page.Folders[i].Quota, err = l.describeQuota(page.Folders[i].Name); err != nil {
			return page, err
		}
	}
	page.Usage.Quota, err = l.describeQuota(q.prefix)
	return page, err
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
	for folder, q := range l.api.Replica.Quotas().Of(stream.Name(name)) {
		if !isFolder || string(folder) != name {
			break
		}
		all, err := stream.ParsePattern(stream.ExactPattern(folder).String() + "/*/**")
		if l.Principal != nil && (err != nil || !l.Principal.CanAll(auth.Read, all)) {
			break
		}
		used, err := l.database.FolderUsage(folder)
		return &quotaUsage{q.BytesMax, q.StreamsMax, used.Bytes, used.Count}, err
	}
	return nil, nil
}
