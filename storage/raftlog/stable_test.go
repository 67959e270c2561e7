package raftlog

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"mainstem/internal/durable"
	"mainstem/test/harness"
)

func openTestStable(t *testing.T, dir string) *Stable {
	t.Helper()
	s, err := OpenStable(StableConfig{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

// vote stores a vote in the same order as Raft.
func vote(t *testing.T, s *Stable, term uint64, candidate string) {
	t.Helper()
	err := errors.Join(
		s.SetUint64([]byte("CurrentTerm"), term),
		s.SetUint64([]byte("LastVoteTerm"), term),
		s.Set([]byte("LastVoteCand"), []byte(candidate)),
	)
	if err != nil {
		t.Fatal(err)
	}
}

// checkVote returns an error if the store cannot be opened or has another vote.
func checkVote(dir string, term uint64, candidate string) error {
	s, err := OpenStable(StableConfig{Dir: dir})
	if err != nil {
		return err
	}
	defer s.Close()
	for _, key := range []string{"CurrentTerm", "LastVoteTerm"} {
		if got, err := s.GetUint64([]byte(key)); err != nil || got != term {
			return errors.Join(err, errors.New(key+" is different"))
		}
	}
	if got, err := s.Get([]byte("LastVoteCand")); err != nil || string(got) != candidate {
		return errors.Join(err, errors.New("the candidate is different"))
	}
	return nil
}

func TestStableKeepsVoteWhenReopened(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "a", "stable")
	for term := uint64(1); term <= 5; term++ {
		s := openTestStable(t, dir)
		vote(t, s, term, "node-2")
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		if err := checkVote(dir, term, "node-2"); err != nil {
			t.Fatal(err)
		}
		values, err := ReadStable(dir)
		if err != nil || len(values) != 3 || string(values["LastVoteCand"]) != "node-2" {
			t.Fatalf("got %q, %v", values, err)
		}
	}
}

// The keys are those of Raft, so all releases read such a vote.
func TestSetVoteStoresTheTermAndTheVoteInOneWrite(t *testing.T) {
	s := openTestStable(t, filepath.Join(t.TempDir(), "stable"))
	if err := s.SetVote(7, []byte("node-2")); err != nil {
		t.Fatal(err)
	}
	dir := copyDir(t, s.cfg.Dir)
	if writes, err := CountWrites(dir); err != nil || writes != 1 {
		t.Fatalf("got %d writes and %v, want 1", writes, err)
	}
	if err := checkVote(dir, 7, "node-2"); err != nil {
		t.Fatal(err)
	}
}

// Raft compares the text of this error.
func TestMissingKeyReturnsTheErrorThatRaftExpects(t *testing.T) {
	s := openTestStable(t, filepath.Join(t.TempDir(), "stable"))
	for _, get := range []func() error{
		func() error { _, err := s.Get([]byte("CurrentTerm")); return err },
		func() error { _, err := s.GetUint64([]byte("CurrentTerm")); return err },
	} {
		if err := get(); err != raftboltdb.ErrKeyNotFound || err.Error() != "not found" {
			t.Fatalf("got %v", err)
		}
	}
}

// Raft stores the term of a vote and then the candidate. A crash must not combine the new term with the
// earlier candidate.
func TestCrashDoesNotMoveVoteToAnotherTerm(t *testing.T) {
	s := openTestStable(t, filepath.Join(t.TempDir(), "stable"))
	vote(t, s, 4, "node-1")
	if err := s.SetUint64([]byte("LastVoteTerm"), 5); err != nil {
		t.Fatal(err)
	}
	if err := checkVote(copyDir(t, s.cfg.Dir), 4, "node-1"); err != nil {
		t.Fatalf("after the term: %v", err)
	}
	if err := s.Set([]byte("LastVoteCand"), []byte("node-2")); err != nil {
		t.Fatal(err)
	}
	values, err := ReadStable(copyDir(t, s.cfg.Dir))
	if err != nil || values["LastVoteTerm"][7] != 5 || string(values["LastVoteCand"]) != "node-2" {
		t.Fatalf("after the candidate: got %q, %v", values, err)
	}
}

// A node with a damaged store must not start with another term or vote.
func TestStableDetectsFlipsAndTruncations(t *testing.T) {
	if harness.Race {
		t.Skip("the race detector ends the process when bbolt reads a damaged page")
	}
	s := openTestStable(t, filepath.Join(t.TempDir(), "stable"))
	for term := uint64(1); term <= 20; term++ {
		vote(t, s, term, "127.0.0.1:4438")
	}
	dir := copyDir(t, s.cfg.Dir)
	detected := 0
	eachDamage(t, dir, func(damage string) {
		err := checkVote(dir, 20, "127.0.0.1:4438")
		switch {
		case errors.Is(err, durable.ErrCorrupt):
			detected++
		case err != nil:
			t.Fatalf("%s: got %v", damage, err)
		}
	})
	t.Logf("detected %d times", detected)
	if detected == 0 {
		t.Fatal("no damage was detected")
	}
}

// replaceFile replaces a file of the store in dir by the same file of another store.
func replaceFile(t *testing.T, dir, other, name string) {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(other, name))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
		t.Fatal(err)
	}
}

// After a crash between the writes to the two files, the node starts with the new vote. From then
// on, the old state is detected.
func TestStableIsValidAfterCrashBetweenItsTwoWrites(t *testing.T) {
	s := openTestStable(t, filepath.Join(t.TempDir(), "stable"))
	vote(t, s, 1, "node-1")
	before := copyDir(t, s.cfg.Dir)
	if err := s.Set([]byte("LastVoteCand"), []byte("node-2")); err != nil {
		t.Fatal(err)
	}
	dir := copyDir(t, s.cfg.Dir)
	replaceFile(t, dir, before, sequenceFileName)
	if err := checkVote(dir, 1, "node-2"); err != nil {
		t.Fatal(err)
	}
	replaceFile(t, dir, before, boltFileName)
	if err := checkVote(dir, 1, "node-1"); !errors.Is(err, durable.ErrCorrupt) {
		t.Fatalf("with the state before the last vote: got %v", err)
	}
}

func TestStableDetectsEarlierState(t *testing.T) {
	s := openTestStable(t, filepath.Join(t.TempDir(), "stable"))
	vote(t, s, 1, "node-1")
	before := copyDir(t, s.cfg.Dir)
	vote(t, s, 2, "node-2")
	dir := copyDir(t, s.cfg.Dir)
	replaceFile(t, dir, before, boltFileName)
	if _, err := OpenStable(StableConfig{Dir: dir}); !errors.Is(err, durable.ErrCorrupt) {
		t.Fatalf("got %v", err)
	}
	if _, err := ReadStable(dir); !errors.Is(err, durable.ErrCorrupt) {
		t.Fatalf("got %v", err)
	}
}

// A crash during the creation leaves a temporary directory.
func TestStableIsCreatedAfterCrashDuringCreation(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "stable")
	if err := os.MkdirAll(dir+durable.TempSuffix, 0o700); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir+durable.TempSuffix, boltFileName)
	if err := os.WriteFile(path, []byte("incomplete"), 0o600); err != nil {
		t.Fatal(err)
	}
	vote(t, openTestStable(t, dir), 1, "node-1")
}

// In a mount point, such a crash leaves a temporary file.
func TestStableIsCreatedInAnExistingFolder(t *testing.T) {
	const temp = boltFileName + durable.TempSuffix
	for _, names := range [][]string{{}, {"lost+found"}, {temp}, {temp, sequenceFileName}} {
		dir := t.TempDir()
		for _, name := range names {
			if err := os.WriteFile(filepath.Join(dir, name), []byte("incomplete"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if writes, err := CountWrites(dir); writes != 0 || err != nil {
			t.Fatalf("with %q: got %d writes and %v", names, writes, err)
		}
		vote(t, openTestStable(t, dir), 1, "node-1")
	}
}

func TestStableRejectsWritesAfterFailedWrite(t *testing.T) {
	var fatal []error
	s, err := OpenStable(StableConfig{
		Dir:   filepath.Join(t.TempDir(), "stable"),
		Fatal: func(err error) { fatal = append(fatal, err) },
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.closeFiles(); err != nil { // makes all writes fail
		t.Fatal(err)
	}
	for range 2 {
		if err := s.SetUint64([]byte("CurrentTerm"), 1); err == nil {
			t.Fatal("stored")
		}
	}
	if len(fatal) != 1 {
		t.Fatalf("got fatal errors %v", fatal)
	}
}

func TestAProbeLeavesNoFileAndNoWrite(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "stable")
	s, err := OpenStable(StableConfig{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(s.ProbeDisk(), s.Close()); err != nil {
		t.Fatal(err)
	}
	files, _ := os.ReadDir(dir)
	if writes, err := CountWrites(dir); err != nil || writes != 0 || len(files) != 2 {
		t.Fatalf("got %d writes, the files %v and %v", writes, files, err)
	}
}
