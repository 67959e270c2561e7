package migrate

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"sync"

	"mainstem/internal/atomicfile"
)

// position is a pair of offsets up to which a stream and its copy are equal. It stays valid when the
// copy grows, so a crash may lose newer positions. The zero value is the start of both streams.
type position struct {
	Source string `json:"source"`
	Target string `json:"target"`
}

type positionsFile struct {
	From    string              `json:"from"`
	Streams map[string]position `json:"streams"`
}

// Positions holds the position of each stream.
type Positions struct {
	path, from string

	mu      sync.Mutex // guards the fields below
	streams map[string]position
	changed bool
}

// OpenPositions reads or creates the file at path for the source with the URL from. If path is "",
// the positions are kept only in memory.
func OpenPositions(path, from string) (*Positions, error) {
	p := &Positions{path: path, from: from, streams: map[string]position{}, changed: true}
	if path == "" {
		return p, nil
	}
	content, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return p, p.save()
	}
	if err != nil {
		return nil, err
	}
	var file positionsFile
	if json.Unmarshal(content, &file) != nil || file.From != from {
		return nil, fmt.Errorf("%s does not belong to an import from %s; use another file", path, from)
	}
	maps.Copy(p.streams, file.Streams)
	return p, nil
}

func (p *Positions) get(name string) position {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.streams[name]
}

func (p *Positions) set(name string, at position) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.changed = p.changed || p.streams[name] != at
	p.streams[name] = at
}

// save writes the file if a position has changed.
func (p *Positions) save() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.path == "" || !p.changed {
		return nil
	}
	content, err := json.Marshal(positionsFile{p.from, p.streams})
	if err == nil {
		err = atomicfile.Replace(p.path, content)
	}
	p.changed = err != nil
	return err
}
