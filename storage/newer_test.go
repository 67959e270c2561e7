package storage

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/durable"
	"mainstem/storage/datadir"
	"mainstem/stream"
)

// raiseFormat increments the format of a file that durable.WriteJSON has written.
func raiseFormat(t *testing.T, fs vfs.FS, path string) {
	t.Helper()
	data, err := durable.ReadFile(fs, path, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	line := data[:bytes.IndexByte(data, '\n')+1]
	newer := bytes.Replace(line, []byte(`"version":1`), []byte(`"version":2`), 1)
	if bytes.Equal(newer, line) {
		t.Fatalf("%s has no format: %s", path, line)
	}
	if err := durable.WriteFile(fs, path, fmt.Appendf(newer, "crc32c %08x\n", durable.CRC32C(0, newer))); err != nil {
		t.Fatal(err)
	}
}

// createDatabase creates a database with one stream and returns the directory of its tables.
func createDatabase(t *testing.T, fs vfs.FS) (dir string) {
	t.Helper()
	e := openTest(t, fs)
	commit(t, e, 7, func(b *Batch) { b.PutStream("a", []byte("state")) })
	dir = e.current.Load().dir
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	return dir
}

// The error names the file, its format, the supported format and a solution.
func TestNewerFormatsOnDiskAreRejected(t *testing.T) {
	for name, tt := range map[string]struct {
		open func(t *testing.T) error
		want []string // parts of the error
	}{
		"identity": {func(t *testing.T) error {
			fs, dir := vfs.NewMem(), datadir.Dir("data")
			if err := datadir.SaveIdentity(fs, dir, datadir.Identity{NodeID: "n1", DirectoryID: "d"}); err != nil {
				t.Fatal(err)
			}
			raiseFormat(t, fs, "data/node.json")
			_, _, err := datadir.LoadIdentity(fs, dir)
			return err
		}, []string{"node.json has format 2", "reads 1"}},
		"snapshot": {func(t *testing.T) error {
			fs := vfs.NewMem()
			e, s := openTest(t, fs), openTestSnapshots(t, fs, "data/snapshots")
			commit(t, e, 7, func(b *Batch) { b.PutStream("a", []byte("state")) })
			id := take(t, s, e)
			raiseFormat(t, fs, fs.PathJoin("data/snapshots", id, snapshotMetaFile))
			_, err := OpenSnapshots(SnapshotsConfig{Dir: "data/snapshots", FS: fs})
			return err
		}, []string{snapshotMetaFile + " has format 2", "reads 1"}},
		"pointer to the database": {func(t *testing.T) error {
			fs := vfs.NewMem()
			createDatabase(t, fs)
			raiseFormat(t, fs, fs.PathJoin("data/database", pointerFile))
			_, err := Open(testConfig(fs))
			return err
		}, []string{pointerFile + " has format 2", "reads 1"}},
		"content of the database": {func(t *testing.T) error {
			fs := vfs.NewMem()
			e := openTest(t, fs)
			globals := globalsAt(7).appendTo(nil)
			globals[0] = stream.FeatureLevel + 1
			db := e.current.Load().db
			err := errors.Join(db.Set([]byte{prefixGlobals}, globals, pebble.NoSync), db.Flush(), e.Close())
			if err != nil {
				t.Fatal(err)
			}
			_, err = Open(testConfig(fs))
			return err
		}, []string{"data/database", fmt.Sprintf("has feature level %d and this version reads %d", stream.FeatureLevel+1,
			stream.FeatureLevel)}},
		"tables of the database": {func(t *testing.T) error {
			fs := vfs.NewMem()
			dir := createDatabase(t, fs)
			names, err := fs.List(dir)
			if err != nil {
				t.Fatal(err)
			}
			for _, name := range names {
				if rest, ok := strings.CutPrefix(name, "marker.format-version."); ok {
					number, _, _ := strings.Cut(rest, ".")
					to := fs.PathJoin(dir, "marker.format-version."+number+".990")
					if err := fs.Rename(fs.PathJoin(dir, name), to); err != nil {
						t.Fatal(err)
					}
				}
			}
			_, err = Open(testConfig(fs))
			return err
		}, []string{"data/database"}},
	} {
		t.Run(name, func(t *testing.T) {
			err := tt.open(t)
			if !errors.Is(err, ErrNewerFormat) || errors.Is(err, ErrCorrupt) {
				t.Fatalf("got %v, want %v", err, ErrNewerFormat)
			}
			for _, part := range append(tt.want, "start the version that wrote it, or upgrade this node") {
				if !strings.Contains(err.Error(), part) {
					t.Errorf("got %q, want %q in it", err, part)
				}
			}
		})
	}
}

func TestReceivedSnapshotOfNewerFormatIsRejected(t *testing.T) {
	archive := sampleArchive(t)
	archive[len(archiveName)]++
	_, err := unpackSample(t, archive)
	const want = "a snapshot has format 2 and this version reads 1"
	if !errors.Is(err, ErrNewerFormat) || !strings.Contains(err.Error(), want) {
		t.Fatalf("got %v, want %v", err, ErrNewerFormat)
	}
}

// Older versions cannot read a changed format. If a change is intended, update docs/upgrading.md
// too.
func TestFormatsAreUnchanged(t *testing.T) {
	got := fmt.Sprintf("%d %d %q", globalsVersion, databaseFormat, archiveMagic)
	want := `3 24 "msnap\x00\x02\x01"`
	if got != want {
		t.Errorf("got formats %s, want %s", got, want)
	}
}

func TestTheVersionOfTheGlobalsIsTheFeatureLevel(t *testing.T) {
	for level, version := range map[byte]byte{0: globalsVersion, stream.FeatureLevel: stream.FeatureLevel} {
		g := Globals{Applied: 1, Census: Census{isStarted: true}, Numbering: Numbering{IsStarted: true}, Level: level}
		encoded := g.appendTo(nil)
		if got, err := parseGlobals(encoded); err != nil || got != g || encoded[0] != version {
			t.Errorf("level %d: got the version %d and %+v, %v", level, encoded[0], got, err)
		}
	}
}
