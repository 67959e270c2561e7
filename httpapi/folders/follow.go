package folders

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"strings"
	"time"

	"mainstem/httpapi/live"
	"mainstem/httpapi/problem"
	"mainstem/internal/namewatch"
	"mainstem/stream"
)

const (
	// mergeInterval follows each round of events. The changes of a stream in this time become one event.
	mergeInterval = 100 * time.Millisecond
	// relistInterval follows a listing that replaces too many changes.
	relistInterval = time.Second
	// rememberedEntriesMax limits folderReader.sent.
	rememberedEntriesMax = 1024
)

// folderReader sends a listing and its changes as server-sent events. An event has the current state of a
// stream and not a difference, so a repeated or merged one does no harm, and each connection begins with a listing.
type folderReader struct {
	request *listRequest
	watch   *namewatch.Watch

	// sent has the hash of the last event by the hash of the name. It hides changes that are not
	// visible, such as the renewal of a TTL. A client that reads after each event would otherwise cause the next.
	sent map[uint64]uint64
	seed maphash.Seed
	// exactUpTo is the name up to which sent has exactly the streams of the client. No other stream there needs the
	// event deleted. It is empty without closed_or_label, because clients can rely on these events.
	// It covers the first 10,000 streams of the prefix, as long as the list of the client has at most 1,024 entries.
	exactUpTo stream.Name
}

// follow responds to GET with live=sse.
func (l *listRequest) follow() error {
	feed, err := l.api.Readers.NewFeed(l.Context)
	if err != nil {
		return err
	}
	// The watch begins before the listing, so that no change is between them.
	watch := l.api.Replica.WatchFolder(commonPrefix(l.readableRanges(l.query.prefix)), func(name string) string {
		if n := stream.Name(name); n.IsRetired() || !l.CanRead(n) {
			return ""
		} else if folder := l.query.folderOf(n); folder != "" {
			return string(folder)
		}
		return name
	})
	defer watch.Close()
	r := &folderReader{request: l, watch: watch, seed: maphash.MakeSeed()}
	return feed.Serve(r.firstRound, r.nextRound)
}

// firstRound has no pause, because a page often changes its folder as soon as it has the first listing.
func (r *folderReader) firstRound() (round live.Round, err error) {
	_, _, round.Changed = r.watch.Take()
	round.Events, err = r.listingEvent()
	return round, err
}

func (r *folderReader) nextRound() (round live.Round, err error) {
	names, all, changed := r.watch.Take()
	round.Changed, round.Pause = changed, mergeInterval
	if !all && len(names) > 0 {
		round.Events, err = inScan(r.request, func() ([]byte, error) { return r.changeEvents(names) })
	}
	if all || errors.Is(err, errRelist) {
		round.Pause = relistInterval
		round.Events, err = r.listingEvent()
	}
	return round, err
}

func (r *folderReader) listingEvent() ([]byte, error) {
	page, err := inScan(r.request, r.request.page)
	if err != nil {
		return nil, err
	}
	r.sent = map[uint64]uint64{}
	for _, l := range page.Streams[:min(len(page.Streams), rememberedEntriesMax)] {
		r.appendIfNew(nil, l.Name, "stream", l)
	}
	for _, folder := range page.Prefixes[:min(len(page.Prefixes), rememberedEntriesMax-len(r.sent))] {
		r.appendIfNew(nil, folder, "folder", namedEntry{folder})
	}
	r.exactUpTo = ""
	if r.request.query.openLabel != "" && len(page.Streams) <= rememberedEntriesMax {
		r.exactUpTo = page.end
	}
	return appendJSONEvent(nil, "listing", page), nil
}

// namedEntry is the data of the events folder and deleted.
type namedEntry struct {
	Name stream.Name `json:"name"`
}

var errRelist = errors.New("the changes need more work than a listing")

// changeEvents returns the events for changed streams and folders, or errRelist.
func (r *folderReader) changeEvents(names []string) (events []byte, err error) {
	l, scanned := r.request, 0
	for _, text := range names {
		name := stream.Name(text)
		isFolder := strings.HasSuffix(text, "/") && l.query.folderOf(name) == name
		var found []listedStream
		err = l.listRanges(l.readableRanges(text), "", func(first stream.Name, s *stream.State) bool {
			if scanned++; (isFolder || first == name) && l.selects(first, s) {
				found = append(found, l.describeStream(first, s))
			}
			return isFolder && found == nil && scanned < listScanMax
		})
		if err != nil || scanned >= listScanMax {
			return nil, cmp.Or(err, errRelist)
		}
		before := len(events)
		switch {
		case found == nil && !isFolder && name <= r.exactUpTo:
			events = r.appendIfHeld(events, name)
		case found == nil:
			events = r.appendIfNew(events, name, "deleted", namedEntry{name})
		case isFolder:
			events = r.appendIfNew(events, name, "folder", namedEntry{name})
		default:
			events = r.appendIfNew(events, name, "stream", found[0])
		}
		if !l.Permit.ResponseMemory.Reserve(len(events) - before) {
			return nil, problem.ResponseMemory
		}
	}
	return events, nil
}

// appendIfNew appends an event unless it is the last one that the client has received for a name.
func (r *folderReader) appendIfNew(events []byte, name stream.Name, kind string, data any) []byte {
	extended := appendJSONEvent(events, kind, data)
	key, hash := maphash.String(r.seed, string(name)), maphash.Bytes(r.seed, extended[len(events):])
	last, ok := r.sent[key]
	if ok && last == hash {
		return events
	}
	if !ok && len(r.sent) == rememberedEntriesMax {
		clear(r.sent)
		r.exactUpTo = ""
	}
	r.sent[key] = hash
	return extended
}

// appendIfHeld appends the event deleted if sent has the stream, and forgets the stream.
func (r *folderReader) appendIfHeld(events []byte, name stream.Name) []byte {
	key := maphash.String(r.seed, string(name))
	if _, ok := r.sent[key]; !ok {
		return events
	}
	delete(r.sent, key)
	return appendJSONEvent(events, "deleted", namedEntry{name})
}

func appendJSONEvent(events []byte, kind string, data any) []byte {
	text, _ := json.Marshal(data) // It has only texts and numbers, and the result has no line break.
	return fmt.Appendf(events, "event: %s\ndata: %s\n\n", kind, text)
}
