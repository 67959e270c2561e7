package raftlog

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"mainstem/internal/durable"
)

// Otherwise the inventory would refuse a sound log after a crash.
func TestPositionOnDiskIsNeverBeforeAReportedOne(t *testing.T) {
	cfg, rng := testConfig(t), rand.New(rand.NewPCG(1, 2))
	var reported Position
	cfg.Stored = func(p Position) {
		if !reported.Before(p) {
			t.Errorf("got %+v after %+v", p, reported)
		}
		reported = p
	}
	for range 60 {
		l := openTestLog(t, cfg)
		first, last, err := l.bounds()
		switch op := rng.IntN(6); {
		case last == 0:
			next := 1 + rng.Uint64N(200)
			store(t, l, next, next+5, 2)
		case op == 0:
			err = l.DeleteRange(first, last)
		case op == 1:
			err = l.DeleteRange(first, first+rng.Uint64N(last-first+1))
		case op == 2:
			err = l.DeleteRange(first+rng.Uint64N(last-first+1), last)
		default:
			store(t, l, last+1, last+1+rng.Uint64N(40), 20)
		}
		first, last, boundsErr := l.bounds()
		crash(t, l)
		got, gotFirst, readErr := ReadPosition(cfg.Dir)
		err = errors.Join(err, boundsErr, readErr)
		if err != nil || got.Before(reported) || got.Log != reported.Log || gotFirst != first || last != 0 && got.Last != last {
			t.Fatalf("got %+v from %d, %v for the entries %d to %d after the report %+v", got, gotFirst, err, first, last, reported)
		}
	}
}

// disappearances take the folder of a store away while it is open.
var disappearances = map[string]func(dir string) error{
	"removed":      os.RemoveAll,
	"moved":        func(dir string) error { return os.Rename(dir, dir+"-old") },
	"parent moved": func(dir string) error { return os.Rename(filepath.Dir(dir), filepath.Dir(dir)+"-old") },
	"replaced by a copy": func(dir string) error {
		return errors.Join(os.Rename(dir, dir+"-old"), os.CopyFS(dir, os.DirFS(dir+"-old")))
	},
}

func TestNoWriteSucceedsAfterTheFolderIsGone(t *testing.T) {
	for name, remove := range disappearances {
		t.Run(name, func(t *testing.T) {
			var fatal []error
			cfg := testConfig(t)
			cfg.Fatal = func(err error) { fatal = append(fatal, err) }
			l, dir := openTestLog(t, cfg), filepath.Join(t.TempDir(), "stable")
			s, err := OpenStable(StableConfig{Dir: dir, Fatal: cfg.Fatal})
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			store(t, l, 1, 2, 1)
			if err := errors.Join(l.CheckFiles(), s.CheckFiles(), remove(cfg.Dir), remove(dir)); err != nil {
				t.Fatal(err)
			}
			errs := []error{l.CheckFiles(), s.CheckFiles(), l.StoreLog(entryAt(3)), s.SetUint64([]byte("term"), 1)}
			for i, err := range append(errs, fatal...) {
				if !errors.Is(err, durable.ErrGone) || len(fatal) != 2 {
					t.Fatalf("error %d is %v, and the fatal ones are %v", i, err, fatal)
				}
			}
		})
	}
}

func TestLogNoticesEachLostFile(t *testing.T) {
	cfg := testConfig(t)
	l := openTestLog(t, cfg)
	store(t, l, 1, 100, 10)
	closeLog(t, l) // The next segment can begin in the background.
	l = openTestLog(t, cfg)
	place, err := l.Locate(entryAt(1))
	paths, globErr := filepath.Glob(filepath.Join(l.cfg.Dir, "*"))
	if err := errors.Join(err, globErr); err != nil || len(paths) < 3 {
		t.Fatal(paths, err)
	}
	for _, path := range paths {
		moveErr := os.Rename(path, path+"-old")
		got, uses := l.CheckFiles(), l.Uses(place.Segment)
		if err := errors.Join(moveErr, os.Rename(path+"-old", path), l.CheckFiles()); err != nil || !errors.Is(got, durable.ErrGone) || !uses {
			t.Fatalf("without %s: got %v, %v, and the first segment is in use: %t", path, got, err, uses)
		}
	}
}
