package httpapi_test

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"mainstem/fsm"
	"mainstem/httpapi"
	"mainstem/storage"
	"mainstem/stream"
)

// The machine returns the results of many appends before it has written them to the database.
func TestLocalReadSeesAcknowledgedAppends(t *testing.T) {
	for commitTime, want := range map[time.Duration]string{
		time.Second: "a" + strings.Repeat("b", 100),
		time.Hour:   "a", // The read does not hang with the disk.
	} {
		synctest.Test(t, func(t *testing.T) {
			var delay time.Duration
			engine, err := storage.Open(storage.Config{Dir: "copy", FS: vfs.NewMem(), CountWork: func(w storage.Work) {
				if w.KeysWritten > 0 {
					time.Sleep(delay)
				}
			}})
			if err != nil {
				t.Fatal(err)
			}
			m, err := fsm.New(engine, fsm.Config{BackgroundCommits: true})
			if err != nil {
				t.Fatal(err)
			}
			defer func() {
				m.WaitCommitted()
				if err := engine.Close(); err != nil {
					t.Error(err)
				}
			}()
			n := &testNode{tb: t, log: &testMachine{Machine: m}, now: time.Now}
			s := n.serve(httpapi.Config{})
			do(s, http.MethodPut, "/v1/stream/s", "a", "Content-Type", "text/plain").want(t, http.StatusCreated)

			body, err := stream.Frame("text/plain", []byte("b"))
			if err != nil {
				t.Fatal(err)
			}
			entry := stream.NewEnvelope(nil)
			for range 100 {
				entry = stream.AppendToEnvelope(entry, stream.Append{Name: "s", ContentType: "text/plain", Body: body})
			}
			delay = commitTime
			m.Apply(&raft.Log{Index: 2, Term: 1, Type: raft.LogCommand, Data: entry})

			a := do(s, http.MethodGet, "/v1/stream/s", "", "Stream-Read-Consistency", "local")
			if a.want(t, http.StatusOK); a.text() != want {
				t.Errorf("with a commit of %s: got %q, want %q", commitTime, a.text(), want)
			}
		})
	}
}
