package backup

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mainstem/storage"
	"mainstem/storage/objectstore"
	"mainstem/stream"
	"mainstem/test/tiers"
)

func TestChainRestoresDatabaseOfEachBackup(t *testing.T) {
	tiers.Require(t, tiers.CI)
	f := newFixture(t)
	large := strings.Repeat("0123456789abcdef", 4096)
	for i := range 400 {
		f.append(stream.Name(fmt.Sprintf("s/%d", i%7)), large, fmt.Sprint(i))
	}
	first, afterFirst := f.create(), f.pairs()
	if first.Base != nil || len(first.objectsOf(Records)) < 2 {
		t.Fatalf("got base %v and %d objects with records, want no base and several objects", first.Base,
			len(first.objectsOf(Records)))
	}
	f.append("s/1", "one", "two")
	f.append("new", "three")
	f.append("empty")
	f.delete("s/2")
	f.commit(func(b *storage.Batch) { // The numbers of an old record have a key before all records.
		b.AddNumbers(f.states["s/1"].Incarnation, &stream.Record{Start: 1}, 7)
		b.StageNumbers()
	})
	second, afterSecond := f.create(), f.pairs()
	if second.Base == nil || second.Base.ID != first.ID {
		t.Fatalf("got base %+v, want %s", second.Base, first.ID)
	}
	if second.Bytes()*20 > first.Bytes() || second.Totals.Pairs > 20 {
		t.Fatalf("the incremental backup has %d bytes and %d pairs, the full one %d bytes", second.Bytes(),
			second.Totals.Pairs, first.Bytes())
	}
	f.append("s/1", "four")
	f.append("s/0", "five")
	third, now := f.create(), f.pairs()
	for id, want := range map[string][]string{first.ID: afterFirst, second.ID: afterSecond, third.ID: now, "": now} {
		requireEqual(t, walk(t, f.load(id), nil), want)
		v, err := f.load(id).Verify(t.Context(), nil)
		if err != nil || int(v.Pairs) != len(want) {
			t.Fatalf("verify %s: got %+v, %v, want %d pairs", id, v, err, len(want))
		}
	}
	// An interrupted restore continues after any pair.
	for i := 0; i < len(now); i += max(1, min(len(now)/9, len(now)-i-5)) {
		key, _, _ := strings.Cut(now[i], "=")
		var after []byte
		fmt.Sscanf(key, "%x", &after)
		requireEqual(t, walk(t, f.load(""), after), now[i+1:])
	}
}

func TestBackupOfAnotherClusterIsFull(t *testing.T) {
	f := newFixture(t)
	f.append("a", "one")
	f.create()
	f.clusterID = "c2"
	f.append("a", "two")
	m := f.create()
	if m.Base != nil || len(f.requests) != 3 || f.requests[1].ClusterID != "c1" || f.requests[2].ClusterID != "" {
		t.Fatalf("got base %+v after the requests %+v", m.Base, f.requests)
	}
	requireEqual(t, walk(t, f.load(""), nil), f.pairs())
}

func TestInterruptedBackupIsNotListed(t *testing.T) {
	f := newFixture(t)
	for i := range 30 {
		f.append("a", strings.Repeat(fmt.Sprint(i), 1000))
	}
	full, err := f.Open(t.Context(), Request{})
	if err != nil {
		t.Fatal(err)
	}
	response, _ := io.ReadAll(full)
	for _, n := range []int{1, 5, 200, len(response) / 2, len(response) - 30, len(response) - 1} {
		f.truncate = n
		if _, err := Create(t.Context(), objectstore.Directory(f.dir), f, CreateConfig{}); !errors.Is(err, errIncomplete) {
			t.Fatalf("response with %d of %d bytes: got %v, want errIncomplete", n, len(response), err)
		}
		if _, err := Load(t.Context(), objectstore.Directory(f.dir), ""); err == nil {
			t.Fatalf("response with %d of %d bytes: the backup can be loaded", n, len(response))
		}
	}
	f.truncate = 0
	f.create()
	requireEqual(t, walk(t, f.load(""), nil), f.pairs())
}

// TestVerifyNamesDamagedObject damages, truncates, extends and removes each file of a chain.
func TestVerifyNamesDamagedObject(t *testing.T) {
	f := newFixture(t)
	f.append("a", "one", strings.Repeat("x", 3000))
	f.append("b", "two")
	f.create()
	f.append("a", "three")
	f.create()
	files, err := filepath.Glob(filepath.Join(f.dir, "*", "*"))
	if err != nil || len(files) != 8 {
		t.Fatalf("got files %q, %v, want 8", files, err)
	}
	for _, path := range files {
		good, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		name := filepath.ToSlash(strings.TrimPrefix(path, f.dir+"/"))
		requireError := func(change string) {
			t.Helper()
			c, err := Load(t.Context(), objectstore.Directory(f.dir), f.newestID())
			if err == nil {
				_, err = c.Verify(t.Context(), nil)
			}
			if err == nil || !strings.Contains(err.Error(), name) {
				t.Fatalf("%s, %s: got %v, want an error with the name", name, change, err)
			}
		}
		for _, at := range []int{0, len(good) / 2, len(good) - 1} {
			bad := bytes.Clone(good)
			bad[at] ^= 4
			writeFile(t, path, bad)
			requireError(fmt.Sprintf("bit flipped in byte %d", at))
		}
		writeFile(t, path, good[:len(good)-1])
		requireError("truncated")
		writeFile(t, path, append(bytes.Clone(good), '\n'))
		requireError("extended")
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
		requireError("removed")
		writeFile(t, path, good)
	}
	if _, err := f.load("").Verify(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
}

// TestVerifyFindsMissingRecords removes objects from a manifest that is otherwise valid. No
// checksum shows this.
func TestVerifyFindsMissingRecords(t *testing.T) {
	f := newFixture(t)
	f.append("a", "one")
	f.append("b", "two")
	m := f.create()
	for i, o := range m.Objects {
		changed := m
		changed.Objects = append(append([]Object{}, m.Objects[:i]...), m.Objects[i+1:]...)
		f.writeManifest(changed)
		_, err := f.load("").Verify(t.Context(), nil)
		if o.Kind == Records && !errors.Is(err, ErrDamaged) {
			t.Fatalf("without %s: got %v, want ErrDamaged", o.Name, err)
		}
	}
}

// TestVerifyAcceptsOnlyTrimmedGaps removes the records from 10 to 30 of a stream. This is valid if
// the stream was trimmed and no fork needs them.
func TestVerifyAcceptsOnlyTrimmedGaps(t *testing.T) {
	for name, c := range map[string]struct {
		earliest uint64
		pinned   stream.Range
		valid    bool
	}{
		"forks need other records":  {30, stream.Range{From: 0, To: 10}, true},
		"no fork needs any records": {30, stream.Range{}, true},
		"a fork needs the records":  {30, stream.Range{From: 0, To: 20}, false},
		"trimmed only to 20":        {20, stream.Range{From: 0, To: 10}, false},
		"not trimmed":               {0, stream.Range{}, false},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			for range 4 {
				f.append("a", "0123456789")
			}
			f.append("b", "other")
			f.commit(func(b *storage.Batch) {
				if err := b.FreeRecords(1, 10, 30); err != nil {
					t.Fatal(err)
				}
				s := *f.states["a"]
				// A second fork inherits the data after 30, so the retained range includes the gap.
				s.Earliest, s.RetainedForForks, s.FreedTo = c.earliest, stream.Range{To: 40}, c.earliest
				for name, r := range map[stream.Name]stream.Range{"f1": c.pinned, "f2": {From: 30, To: 40}} {
					b.PutStream(name, stream.AppendState(nil, &stream.State{Incarnation: 9 + r.From, Earliest: r.From,
						OwnStart: r.To, End: r.To, Inherited: []stream.Span{{Incarnation: 1, To: r.To}}}))
				}
				b.PutStream("a", stream.AppendState(nil, &s))
			})
			f.create()
			if _, err := f.load("").Verify(t.Context(), nil); (err == nil) != c.valid {
				t.Fatalf("got %v, want valid: %v", err, c.valid)
			}
		})
	}
}

func TestReadStreamReturnsBatchesOfAppends(t *testing.T) {
	f := newFixture(t)
	f.append("a/1", "one;", "two;")
	f.append("b", "other")
	f.create()
	f.append("a/1", "three;")
	// A fork of a/1 after "one;", with data of its own.
	f.states["a/2"] = &stream.State{Incarnation: 9, ContentType: "text/plain", OwnStart: 4, End: 4,
		Inherited: []stream.Span{{Incarnation: 1, From: 0, To: 4}}}
	f.append("a/2", "own;")
	f.states["a/3"] = &stream.State{Incarnation: 10, SoftDeleted: true}
	f.append("a/3", "deleted")
	f.create()
	f.append("a/1", "later")
	c, got := f.load(""), map[stream.Name]string{}
	p, err := stream.ParsePattern("a/*")
	if err != nil {
		t.Fatal(err)
	}
	err = c.Streams(t.Context(), p.Match, func(s Stream) error {
		return c.ReadStream(t.Context(), s, 6, func(data []byte) error {
			got[s.Name] += string(data) + "|"
			return nil
		})
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(got) != 2 || got["a/1"] != "one;|two;|three;|" || got["a/2"] != "one;|own;|" {
		t.Fatalf("got %q", got)
	}
}

func TestArchiveHasOneFullBackup(t *testing.T) {
	f := newFixture(t)
	for i := range 50 {
		f.append("a", strings.Repeat(fmt.Sprint(i), 700))
	}
	path := filepath.Join(f.dir, "x.tar")
	out, err := objectstore.OpenForWriting(path, objectstore.Config{})
	if err != nil {
		t.Fatal(err)
	}
	_, err = Create(t.Context(), out, f, CreateConfig{})
	if err := errors.Join(err, out.Close(err == nil)); err != nil {
		t.Fatal(err)
	}
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	load := func(size int) (*Chain, error) {
		t.Helper()
		writeFile(t, path, content[:size])
		in, err := objectstore.OpenForReading(path, objectstore.Config{})
		if err != nil {
			return nil, err
		}
		t.Cleanup(func() { in.Close(true) })
		return Load(t.Context(), in, "")
	}
	c, err := load(len(content))
	if err != nil {
		t.Fatal(err)
	}
	requireEqual(t, walk(t, c, nil), f.pairs())
	for _, n := range []int{600, len(content) / 2, len(content) - 3000} {
		if _, err := load(n); err == nil {
			t.Fatalf("an archive with %d of %d bytes was accepted", n, len(content))
		}
	}
}

// The keys of objects were hexadecimal before version 0.1.0, and are in base64 now.
func TestBackupOfOlderVersionIsNotReportedAsDamaged(t *testing.T) {
	const id = "20261217T142248Z-00000000000000000026"
	line := `{"format":1,"id":"` + id + `","index":26,"wire":1,"objects":[{"first":"640","last":"64d"}]}` + "\n"
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, id), 0o700); err != nil {
		t.Fatal(err)
	}
	writeFile(t, filepath.Join(dir, id, manifestName), fmt.Appendf(nil, "%ssha256 %s\n", line, digest([]byte(line))))
	if _, err := Load(t.Context(), objectstore.Directory(dir), id); !errors.Is(err, errFormat) || errors.Is(err, ErrDamaged) {
		t.Fatalf("got %v, want %v", err, errFormat)
	}
}

func TestOtherFormatsAreRejectedWithAdvice(t *testing.T) {
	f := newFixture(t)
	f.append("a", "one")
	m := f.create()
	for format, want := range map[int]string{0: "from a version before 0.1.0",
		formatVersion + 1: "use the version that created it"} {
		m.Format = format
		f.writeManifest(m)
		if _, err := Load(t.Context(), objectstore.Directory(f.dir), m.ID); !errors.Is(err, errFormat) ||
			!strings.Contains(err.Error(), want) {
			t.Fatalf("format %d: got %v, want %q", format, err, want)
		}
		if backups, invalid, err := List(t.Context(), objectstore.Directory(f.dir)); err != nil ||
			len(backups) != 0 || invalid[m.ID] == nil {
			t.Fatalf("format %d: got backups %v, invalid %v, %v", format, backups, invalid, err)
		}
	}
}
