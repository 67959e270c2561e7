package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"mainstem/cluster"
	"mainstem/storage"
	"mainstem/storage/datadir"
	"mainstem/stream"
)

func TestDataOfANewerVersionNamesIt(t *testing.T) {
	const newer = stream.FeatureLevel + 1
	store := func(entries ...[]byte) func(*Storage) error {
		return func(s *Storage) (err error) {
			for i, data := range entries {
				err = errors.Join(err, s.Stores.Log.StoreLog(&raft.Log{Index: uint64(i + 1), Term: 1, Type: raft.LogCommand, Data: data}))
			}
			return errors.Join(err, s.Stores.Stable.SetUint64([]byte("CurrentTerm"), 1))
		}
	}
	envelope := func(level byte) []byte {
		e := stream.NewEnvelope(nil)
		stream.RaiseFeatureLevel(e, level)
		return e
	}
	for name, write := range map[string]func(*Storage) error{
		"entry before an empty one": store(envelope(stream.FeatureLevel), envelope(newer), stream.NewEnvelope(nil)),
		"shorter header":            store([]byte{newer, 0}),
		"bundle":                    store(stream.Bundle([][]byte{envelope(newer), envelope(newer)})),
		"database": func(s *Storage) error {
			census, err := s.Engine.ContinueCensus(storage.Census{}, 0, storage.CensusVisitor{})
			g := storage.Globals{Applied: 1, Census: census, Numbering: storage.Numbering{IsStarted: true}, Level: newer}
			return errors.Join(err, s.Engine.Commit(s.Engine.NewBatch(), g), s.Engine.Flush())
		},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := Config{ID: "a", Dir: datadir.Dir(t.TempDir()), Cluster: cluster.Config{Version: "1.0"}}
			cfg.RaftLog.SegmentBytes = 1 << 20
			s, err := OpenStorage(cfg)
			if err != nil {
				t.Fatal(err)
			}
			if got := datadir.NewestVersion(vfs.Default, cfg.Dir); got != (datadir.Version{Name: "1.0", Level: stream.FeatureLevel}) {
				t.Errorf("the node has recorded %+v", got)
			}
			// Later versions write the record in this form.
			record := fmt.Appendf(nil, "mainstem \"2.0\", feature level %d\n", newer)
			if err := errors.Join(s.Close(), os.WriteFile(filepath.Join(cfg.Dir.Stable(), "version"), record, 0o600)); err != nil {
				t.Fatal(err)
			}
			if s, err = OpenStorage(cfg); err != nil { // The newer version has held the level, and stays in the record.
				t.Fatal(err)
			}
			if err := errors.Join(write(s), s.Close()); err != nil {
				t.Fatal(err)
			}
			_, err = OpenStorage(cfg)
			for _, want := range []string{fmt.Sprint("feature level ", newer), "you need version 2.0,"} {
				if !isNewerData(err) || !strings.Contains(err.Error(), want) {
					t.Errorf("got %v, want %q in it", err, want)
				}
			}
		})
	}
}
