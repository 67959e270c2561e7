package storage_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"mainstem/internal/durable"
	"mainstem/storage"
)

func TestCheckFilesWatchesOnlyTheCurrentDatabase(t *testing.T) {
	dir, checkpoint := t.TempDir(), filepath.Join(t.TempDir(), "checkpoint")
	e, err := storage.Open(storage.Config{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	if err := e.Checkpoint(checkpoint); err != nil {
		t.Fatal(err)
	}
	replaced := make(chan error, 1)
	go func() { replaced <- errors.Join(e.Discard(), e.Replace(checkpoint), e.Discard()) }()
	for len(replaced) == 0 && err == nil {
		err = e.CheckFiles()
	}
	if err := errors.Join(err, <-replaced, e.CheckFiles()); err != nil {
		t.Fatal(err)
	}
	locks, _ := filepath.Glob(filepath.Join(dir, "*", "LOCK"))
	folder := filepath.Dir(locks[len(locks)-1])
	moveErr := os.Rename(folder, folder+"-old")
	got := e.CheckFiles()
	if err := errors.Join(moveErr, os.Rename(folder+"-old", folder)); err != nil || !errors.Is(got, durable.ErrGone) {
		t.Fatalf("got %v, %v without %s", got, err, folder)
	}
}
