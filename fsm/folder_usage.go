package fsm

import (
	"slices"
	"strings"
	"sync"

	"mainstem/stream"
)

const (
	// talliesBytesMax limits the memory of folderTallies. It is sufficient for 100,000 folders with short names.
	talliesBytesMax = 16 << 20
	// tallyOverhead is the estimated memory of a tally without its name.
	tallyOverhead = 128
)

// folderTallies keeps the usage of the folders that readers have asked for. It is a cache of this replica, and
// no decision depends on it. One scan counts a folder, and each later commit adds its changes.
//
// A folder is named without its final slash, and includes the stream with this name.
type folderTallies struct {
	// committing makes a commit and the update of the tallies one step for the start of a scan. Each commit
	// is therefore either in the scan or added later.
	committing sync.Mutex

	mu       sync.Mutex // guards the fields below and the tallies
	tallies  map[stream.Name]*tally
	bytes    int
	depthMax int // no folder has more segments
}

type tally struct {
	usage    stream.Usage
	counting chan struct{} // closed at the end of the scan; nil afterwards
}

// growth is what a tally needs of the changes to a stream in one commit. Only a stream in a folder with a tally
// causes further work.
type growth struct {
	from          *stream.State // before the first change; nil for a new stream
	producerBytes uint64        // wraps around if the producers shrink
}

// KnownFolderUsage is FolderUsage without a scan. ok is false if one is needed.
func (m *Machine) KnownFolderUsage(folder stream.Name) (u stream.Usage, ok bool) {
	f := &m.tallies
	f.mu.Lock()
	defer f.mu.Unlock()
	if t := f.tallies[folder]; t != nil && t.counting == nil {
		// The census of an old database adds producers that a tally has missed, and their removal subtracts them.
		return stream.Usage{Count: t.usage.Count, Bytes: uint64(max(0, int64(t.usage.Bytes)))}, true
	}
	return u, false
}

// FolderUsage returns the number of streams in a folder, and the bytes of their data and state. The first call
// for a folder reads all its states. As for List, the caller limits the concurrent calls.
func (m *Machine) FolderUsage(folder stream.Name) (stream.Usage, error) {
	f := &m.tallies
	for {
		if u, ok := m.KnownFolderUsage(folder); ok {
			return u, nil
		}
		f.committing.Lock()
		t, counting, isNew := f.add(folder)
		if isNew {
			opened := sync.OnceFunc(f.committing.Unlock)
			u, err := m.engine.CountFolder(folder, opened)
			opened() // if the database could not be read
			f.finish(folder, t, u, err == nil)
			return u, m.reportCorruption(err)
		}
		f.committing.Unlock()
		if counting != nil {
			<-counting
		}
	}
}

// add returns the tally of a folder. With isNew, the caller must count the folder and call finish.
func (f *folderTallies) add(folder stream.Name) (t *tally, counting <-chan struct{}, isNew bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if known := f.tallies[folder]; known != nil {
		return known, known.counting, false
	}
	if f.tallies == nil {
		f.tallies = map[stream.Name]*tally{}
	}
	f.bytes += tallyOverhead + len(folder)
	for other := range f.tallies { // Any ones can go.
		if f.bytes <= talliesBytesMax {
			break
		}
		f.remove(other)
	}
	t = &tally{counting: make(chan struct{})}
	f.tallies[stream.Name(strings.Clone(string(folder)))] = t
	f.depthMax = max(f.depthMax, strings.Count(string(folder), "/")+1)
	return t, t.counting, true
}

func (f *folderTallies) remove(folder stream.Name) {
	delete(f.tallies, folder)
	f.bytes -= tallyOverhead + len(folder)
}

// finish adds the result of a scan to the changes that commits have made in the meantime.
func (f *folderTallies) finish(folder stream.Name, t *tally, counted stream.Usage, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	t.usage.Add(counted)
	close(t.counting)
	t.counting = nil
	if !ok && f.tallies[folder] == t {
		f.remove(folder)
	}
}

// update adds the changes of a commit. The caller holds committing.
func (f *folderTallies) update(changed []committedStream) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range changed {
		for depth, end := 0, -1; depth < f.depthMax && end < len(s.name); depth++ {
			segment, _, _ := strings.Cut(string(s.name[end+1:]), "/")
			end += 1 + len(segment)
			if t := f.tallies[s.name[:end]]; t != nil {
				t.usage.Add(s.state.StoredUsage(s.name))
				t.usage.Subtract(s.growth.from.StoredUsage(s.name))
				t.usage.Bytes += s.growth.producerBytes
			}
		}
	}
}

// clear is called after the database was replaced.
func (f *folderTallies) clear() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.tallies, f.bytes, f.depthMax = nil, 0, 0
}

// countProducerGrowth records how the current command changes the usage of the producers of a stream.
func (t *transaction) countProducerGrowth(s *cachedStream, previous *stream.State) {
	for i := range t.change.Producers {
		if p := &t.change.Producers[i]; p.IsNew && s.current != nil && p.Incarnation == s.current.Incarnation {
			s.growth.producerBytes += stream.UsageOfProducer(p.ID).Bytes
		}
	}
	if previous != nil && slices.Contains(t.change.Dropped, previous.Incarnation) {
		s.growth.producerBytes -= t.ProducerUsage(previous.Incarnation).Bytes
	}
}
