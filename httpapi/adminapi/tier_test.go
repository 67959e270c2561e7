package adminapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"mainstem/httpapi/adminapi/wire"
	"mainstem/storage"
	"mainstem/storage/tier"
	"mainstem/stream"
)

// fakeTier has one object for each of its problems.
type fakeTier struct {
	problems []error
	hangs    bool
}

func (f *fakeTier) wait(ctx context.Context) error {
	if f.hangs {
		<-ctx.Done()
	}
	return ctx.Err()
}

func (f *fakeTier) Summary() (tier.Status, bool) {
	return tier.Status{Problem: errors.Join(f.problems...)}, len(f.problems) > 0
}

func (f *fakeTier) Status(ctx context.Context) (tier.Status, error) {
	s, _ := f.Summary()
	return s, f.wait(ctx)
}

func (f *fakeTier) Verify(ctx context.Context, report func(stream.Object, error)) error {
	for i := 0; i < len(f.problems) && ctx.Err() == nil; i++ {
		report(stream.Object{}, f.problems[i])
	}
	return f.wait(ctx)
}

func (f *fakeTier) Garbage(ctx context.Context) (tier.Garbage, error) {
	return tier.Garbage{Orphans: make([]string, wire.TierNamesMax+1)}, f.wait(ctx)
}

func TestOnlyAdminsSeeErrorsOfTheStore(t *testing.T) {
	a := newAPI(t, &fakeNode{tier: fakeTier{problems: []error{errors.New("private-host")}}}, "")
	open := request(a, "GET", wire.StatusPath, "", "").Body.String()
	if !strings.Contains(open, `"failing": true`) || strings.Contains(open, "private-host") {
		t.Fatal(open)
	}
	if got := request(a, "GET", wire.TierPath, testToken, "").Body.String(); !strings.Contains(got, "private-host") {
		t.Fatal(got)
	}
}

func TestVerificationContinuesAfterDamageAndEndsAfterAFailure(t *testing.T) {
	a := newAPI(t, &fakeNode{tier: fakeTier{problems: []error{tier.ErrDamaged, nil, errors.New("refused"), nil}}}, "")
	got := strings.Split(request(a, "POST", wire.TierVerifyPath, testToken, "").Body.String(), "\n")
	if len(got) != 4 || !strings.Contains(got[0], `"damage"`) || got[2] != `{"error":"refused"}` {
		t.Fatalf("got %q", got)
	}
}

func TestGarbageHasALimitedNumberOfNames(t *testing.T) {
	var g wire.TierGarbage
	w := request(newAPI(t, &fakeNode{}, ""), "GET", wire.TierGarbagePath, testToken, "")
	err := json.Unmarshal(w.Body.Bytes(), &g)
	if err != nil || g.Orphans.Count != wire.TierNamesMax+1 || len(g.Orphans.Names) != wire.TierNamesMax {
		t.Fatalf("got %d of %d names, %v", len(g.Orphans.Names), g.Orphans.Count, err)
	}
}

func TestTierRequestsRunOneAtATimeAndEndWithTheNode(t *testing.T) {
	for path, method := range map[string]string{wire.TierPath: "", wire.TierGarbagePath: "", wire.TierVerifyPath: "POST"} {
		synctest.Test(t, func(t *testing.T) {
			a, first := newAPI(t, &fakeNode{tier: fakeTier{hangs: true}}, ""), make(chan string)
			go func() { first <- request(a, cmp.Or(method, "GET"), path, testToken, "").Body.String() }()
			synctest.Wait()
			w := request(a, cmp.Or(method, "HEAD"), path+"?again", testToken, "")
			if w.Code != http.StatusServiceUnavailable {
				t.Errorf("%s: got %d, want 503", path, w.Code)
			}
			a.Stop()
			if got := <-first; !strings.Contains(got, "canceled") && !strings.Contains(got, "stopping") {
				t.Errorf("%s: got %s, want a cancelled request", path, got)
			}
		})
	}
}

// tierLog records the types of operations. The type in fails returns an error.
type tierLog struct{ got, fails string }

func (l *tierLog) Submit(_ context.Context, operation stream.TierOperation) error {
	name := strings.TrimPrefix(fmt.Sprintf("%T", operation), "stream.")
	if l.got = strings.TrimSpace(l.got + " " + name); name == l.fails {
		return errors.New("no leader")
	}
	return nil
}

func TestOnlyASentBackupWithArchivedDataKeepsAHold(t *testing.T) {
	archived := stream.TierState{Owner: "c1", ArchivedBytes: 1, RecalledIndex: 5}
	for name, c := range map[string]struct {
		state        stream.TierState
		query, fails string
		status       int
		want         string
	}{
		"no tier":    {stream.TierState{}, "", "", 200, ""},
		"no claim":   {stream.TierState{Owner: "old", ArchivedBytes: 1}, "", "", 503, ""},
		"local":      {archived, "?local=true", "", 200, ""},
		"sent":       {archived, "?base_cluster=c1&base_index=5", "", 200, "HoldObjects SealHold"},
		"old base":   {archived, "?base_cluster=c1&base_index=4", "", 409, "HoldObjects SealHold ReleaseHold"},
		"hold fails": {archived, "", "HoldObjects", 503, "HoldObjects ReleaseHold"},
		"seal fails": {archived, "", "SealHold", 503, "HoldObjects SealHold ReleaseHold"},
	} {
		n, b := newBackupNode(t)
		log, batch := &tierLog{fails: c.fails}, n.NewBatch()
		b.tier = log
		batch.PutTierState(c.state)
		if err := n.Commit(batch, storage.Globals{Applied: 8}); err != nil {
			t.Fatal(err)
		}
		if w := post(b.create, wire.BackupPath+c.query, ""); w.Code != c.status || log.got != c.want {
			t.Fatalf("%s: got %d and %q, want %d and %q", name, w.Code, log.got, c.status, c.want)
		}
	}
}

func TestInvalidTierChangesAreRejected(t *testing.T) {
	for _, body := range []string{"", "{}", `{"mode":"resuming"}`, `{"mode":"off","release":"h"}`,
		`{"release":"h","cluster_id":"c2"}`, `{"release":"h","cluster":"c2"}`, `{"release":"` + strings.Repeat("h", 256) + `"}`,
		strings.Repeat(" ", bodyBytesMax) + `{"mode":"off"}`} {
		post(func(w http.ResponseWriter, r *http.Request) {
			if got, err := readTierChange(w, r, "c1"); err == nil {
				t.Errorf("%q: got %+v", body, got)
			}
		}, wire.TierChangePath, body)
	}
}
