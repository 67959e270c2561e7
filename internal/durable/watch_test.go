package durable

import (
	"os"
	"path/filepath"
	"testing"
)

// A node can change between both ways at any call.
func TestBothWaysGiveAFileTheSameID(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "file")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	id, err := idOf(path)
	fromStat, statErr := idFromStat(path)
	if err != nil || statErr != nil || id != fromStat {
		t.Fatalf("got %v (%v) and %v (%v)", id, err, fromStat, statErr)
	}
	if other, err := idOf(dir); err != nil || other == id {
		t.Fatalf("the directory has %v (%v), and its file %v", other, err, id)
	}
}
