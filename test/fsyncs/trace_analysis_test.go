package fsyncs

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// tracedNode is a node in a trace.
type tracedNode struct {
	id   string
	addr string // HTTP
	dir  string // data directory; its parent directory existed before the trace
	log  string // directory of the Raft log in dir
	skip string // directory of the database, which needs no sync: a node can rebuild it from the log
}

// traceAnalysis contains the calls of a trace that matter for durability.
type traceAnalysis struct {
	syncs     map[string][]span   // successful fsync and fdatasync calls, by path
	createdAt map[string]int      // line that created a directory entry, by path
	writes    map[string][]record // writes to files, by path
	reads     []record            // reads from sockets
	responses []record            // writes to sockets
}

type span struct{ begin, end int }

type record struct {
	span
	where string // path of the file, or "local->remote"
	local string
	text  string
}

func analyzeTrace(calls []call) *traceAnalysis {
	a := &traceAnalysis{syncs: map[string][]span{}, createdAt: map[string]int{}, writes: map[string][]record{}}
	for _, c := range calls {
		if c.result >= 0 {
			a.add(c)
		}
	}
	return a
}

func (a *traceAnalysis) add(c call) {
	s := span{c.begin, c.end}
	switch c.name {
	case "fsync", "fdatasync":
		if path, ok := c.file(); ok {
			a.syncs[path] = append(a.syncs[path], s)
		}
	case "openat", "open", "creat":
		if p := c.paths(); len(p) == 1 && (strings.Contains(c.text, "O_CREAT") || c.name == "creat") {
			a.created(p[0], c.end)
		}
	case "mkdirat", "mkdir":
		for _, p := range c.paths() {
			a.created(p, c.end)
		}
	case "renameat", "renameat2", "rename", "linkat":
		if p := c.paths(); len(p) == 2 {
			delete(a.createdAt, p[1])
			a.created(p[1], c.end)
			if c.name != "linkat" {
				a.renamed(p[0], p[1])
			}
		}
	case "unlinkat", "unlink":
		for _, p := range c.paths() {
			delete(a.createdAt, p)
			delete(a.syncs, p)
		}
	case "write", "writev", "pwrite64", "pwritev", "pwritev2", "sendto", "sendmsg":
		if local, remote, ok := c.socket(); ok {
			a.responses = append(a.responses, record{s, local + "->" + remote, local, c.text})
		} else if path, ok := c.file(); ok {
			a.writes[path] = append(a.writes[path], record{s, path, "", c.text})
		}
	case "read", "readv", "recvfrom", "recvmsg":
		if local, remote, ok := c.socket(); ok {
			a.reads = append(a.reads, record{s, local + "->" + remote, local, c.text})
		}
	}
}

// created records a new directory entry. It ignores entries that exist.
func (a *traceAnalysis) created(path string, line int) {
	if _, known := a.createdAt[path]; !known {
		a.createdAt[path] = line
	}
}

// renamed moves the records of a file, or of all files in a directory, to the new path.
func (a *traceAnalysis) renamed(from, to string) {
	delete(a.createdAt, from)
	for path := range a.syncs {
		if rest, in := strings.CutPrefix(path, from); in && (rest == "" || rest[0] == '/') {
			a.syncs[to+rest] = append(a.syncs[to+rest], a.syncs[path]...)
			delete(a.syncs, path)
		}
	}
	for path, line := range a.createdAt {
		if rest, in := strings.CutPrefix(path, from+"/"); in {
			a.createdAt[filepath.Join(to, rest)] = line
			delete(a.createdAt, path)
		}
	}
}

// synced reports whether a sync of path began and ended between two lines.
func (a *traceAnalysis) synced(path string, after, before int) bool {
	return slices.ContainsFunc(a.syncs[path], func(s span) bool { return s.begin > after && s.end < before })
}

// tracedAppend is an append in a trace.
type tracedAppend struct {
	marker  string
	durable []string // nodes that had it on disk before the response
	missing []string // reasons why it was not durable on the other nodes
}

// checkAppends finds the request and the response for each marker, and checks for each node whether
// the append was on disk before the response. It returns an error if an append is not in the trace
// or was not successful.
func (a *traceAnalysis) checkAppends(nodes []tracedNode, markers []string) ([]tracedAppend, error) {
	var out []tracedAppend
	for _, marker := range markers {
		request, answer, err := a.exchange(nodes, marker)
		if err != nil {
			return nil, err
		}
		v := tracedAppend{marker: marker}
		for _, n := range nodes {
			if reason := a.missingSync(n, marker, request.end, answer.begin); reason != "" {
				v.missing = append(v.missing, n.id+": "+reason)
			} else {
				v.durable = append(v.durable, n.id)
			}
		}
		out = append(out, v)
	}
	return out, nil
}

func (a *traceAnalysis) exchange(nodes []tracedNode, marker string) (request, answer record, err error) {
	client := func(r record) bool {
		return slices.ContainsFunc(nodes, func(n tracedNode) bool { return n.addr == r.local })
	}
	i := slices.IndexFunc(a.reads, func(r record) bool { return client(r) && strings.Contains(r.text, marker) })
	if i < 0 {
		return request, answer, fmt.Errorf("%s: no node received it from a client", marker)
	}
	request = a.reads[i]
	j := slices.IndexFunc(a.responses, func(r record) bool {
		return r.where == request.where && r.begin > request.end && strings.Contains(r.text, `"HTTP/1.1 `)
	})
	if j < 0 {
		return request, answer, fmt.Errorf("%s: no response on %s", marker, request.where)
	}
	answer = a.responses[j]
	if !strings.Contains(answer.text, `"HTTP/1.1 200`) && !strings.Contains(answer.text, `"HTTP/1.1 204`) {
		return request, answer, fmt.Errorf("%s: got response %.120s", marker, answer.text)
	}
	return request, answer, nil
}

// missingSync returns why a power failure at the time of the response would have lost the append on
// a node, or "" if the append was durable.
func (a *traceAnalysis) missingSync(n tracedNode, marker string, request, answer int) string {
	reason := "the append was not written to the raft log"
	for path, writes := range a.writes {
		if !within(n.log, path) {
			continue
		}
		for _, w := range writes {
			switch {
			case w.begin < request || w.end > answer || !strings.Contains(w.text, marker):
				continue
			case !a.synced(path, w.end, answer):
				reason = fmt.Sprintf("%s was not synced between the write of the append and the response", path)
			default:
				return a.missingDirSync(n, answer)
			}
		}
	}
	return reason
}

// missingDirSync checks all synced files of a node, because the node needs them after a restart:
// the directories above each file must have been synced after the entry was created.
func (a *traceAnalysis) missingDirSync(n tracedNode, answer int) string {
	for path, syncs := range a.syncs {
		if !within(n.dir, path) || within(n.skip, path) ||
			!slices.ContainsFunc(syncs, func(s span) bool { return s.end < answer }) {
			continue
		}
		for at := path; at != filepath.Dir(n.dir); at = filepath.Dir(at) {
			line, made := a.createdAt[at]
			if made && line < answer && !a.synced(filepath.Dir(at), line, answer) {
				return fmt.Sprintf("the directory of %s was not synced after the entry was created", at)
			}
		}
	}
	return ""
}

// within reports whether path is dir or a path in dir.
func within(dir, path string) bool {
	rest, below := strings.CutPrefix(path, dir)
	return below && (rest == "" || rest[0] == '/')
}
