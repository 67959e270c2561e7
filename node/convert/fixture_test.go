package convert

import (
	"archive/zip"
	"crypto/sha256"
	"flag"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"mainstem/fsm"
	"mainstem/storage"
	"mainstem/storage/datadir"
	"mainstem/storage/raftlog"
	"mainstem/stream/subs"
)

// The archive contains data directories with the same history, its backups, and a description of its
// last state. The old version has written all of them; see testdata/generate_test.go.
var archive = flag.String("archive", "testdata/old.zip", "the data of the old version")

var discard = slog.New(slog.DiscardHandler)

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// unpack returns a copy of a directory of the archive.
func unpack(t *testing.T, name string) string {
	files := must(zip.OpenReader(*archive))
	defer files.Close()
	dir := t.TempDir()
	check(os.CopyFS(dir, must(fs.Sub(files, name))))
	return dir
}

// fingerprint describes all files in a directory.
func fingerprint(dir string) string {
	var b strings.Builder
	check(filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		fmt.Fprintln(&b, strings.TrimPrefix(path, dir), must(entry.Info()).Mode())
		if !entry.IsDir() {
			fmt.Fprintf(&b, "%x\n", sha256.Sum256(must(os.ReadFile(path))))
		}
		return err
	}))
	return b.String()
}

// replay opens a converted directory and applies its log, like a node that learns that all entries are
// committed.
func replay(t *testing.T, path string) *storage.Engine {
	dir := datadir.Dir(path)
	engine := must(storage.Open(storage.Config{Dir: dir.Database(), MemTableBytes: 1 << 20}))
	t.Cleanup(func() { check(engine.Close()) })
	log := must(raftlog.Open(raftlog.Config{Dir: dir.Log()}))
	defer log.Close()
	machine := must(fsm.New(engine, fsm.Config{}))
	var entries []*raft.Log
	for index := engine.Globals().Applied + 1; index <= must(log.LastIndex()); index++ {
		entries = append(entries, &raft.Log{})
		check(log.GetLog(index, entries[len(entries)-1]))
	}
	machine.ApplyBatch(entries)
	return engine
}

// description lists the pairs of a database, except for sessions.
type description struct {
	strings.Builder
	others []byte
}

func (d *description) Range(storage.RecordRange) error { return nil }

func (d *description) Pair(key, value []byte) error {
	switch key[0] {
	case prefixSession:
	case prefixGlobals:
		fmt.Fprintf(d, "globals %x\n", value[1:globalsLen])
	case prefixSubscription:
		s := must(subs.DecodeSubscription(value))
		// The recorded state has no later options, so they must have their defaults.
		config := strings.Replace(fmt.Sprint(s.Config), " 0 0s [] []}", "}", 1)
		fmt.Fprintln(d, s.ID, s.Number, config, s.Hash, s.BaseURL, s.Generation, s.WakeID, s.Phase, s.Holder, s.LeaseUntil,
			s.Retries, s.NextAttempt, s.Pending, s.PendingSince, s.Trigger, s.Linking, s.LinkedUpTo, s.Deleted)
	default:
		d.others = fmt.Appendf(d.others, "%q %q\n", key, value)
	}
	return nil
}

// checkState compares a database with the last state of the old version.
func checkState(t *testing.T, engine *storage.Engine) {
	t.Helper()
	view, d := must(engine.View()), &description{}
	defer view.Close()
	check(view.Export(t.Context(), func(uint64) (uint64, bool) { return 0, false }, d))
	fmt.Fprintf(d, "other pairs %x\n", sha256.Sum256(d.others))
	files := must(zip.OpenReader(*archive))
	defer files.Close()
	if want := string(must(fs.ReadFile(files, "description.txt"))); d.String() != want {
		t.Fatalf("got the state\n%s\nwant\n%s", d, want)
	}
}
