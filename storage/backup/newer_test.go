package backup

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"mainstem/storage"
	"mainstem/storage/objectstore"
	"mainstem/stream"
)

// An older program still creates backups of a newer node, but does not interpret them.
func TestABackupOfANewerVersionNamesIt(t *testing.T) {
	f := newFixture(t)
	f.append("a", "x")
	older := f.create()
	census, err := f.engine.ContinueCensus(storage.Census{}, 0, storage.CensusVisitor{})
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		f.index++
		g := storage.Globals{Applied: f.index, Census: census, Numbering: storage.Numbering{IsStarted: true}, Level: stream.FeatureLevel + 1}
		if err := f.engine.Commit(f.engine.NewBatch(), g); err != nil {
			t.Fatal(err)
		}
		if m := f.create(); m.Base == nil {
			t.Fatal("the backup is not incremental")
		}
	}
	_, err = Load(t.Context(), objectstore.Directory(f.dir), "")
	want := fmt.Sprintf("version test with feature level %d", stream.FeatureLevel+1)
	if !errors.Is(err, storage.ErrNewerFormat) || errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), want) {
		t.Fatalf("got %v, want %q in it", err, want)
	}
	f.load(older.ID)
}
