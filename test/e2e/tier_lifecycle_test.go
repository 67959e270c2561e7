package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mainstem/httpapi/adminapi/wire"
	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// tieredCluster is a cluster with a tier in a folder, and the expected content of its streams.
type tieredCluster struct {
	*harness.Cluster
	t      *testing.T
	folder string
	want   map[string]string
	stored uint64
}

func archiveArgs(folder string) []string {
	return []string{"--tier-url", "file://" + folder, "--tier-local-bytes", "1", "--tier-object-bytes", "256KiB",
		"--tier-delete-after", "1s"}
}

// startArchive returns when the streams a and b and a fork of a are archived.
func startArchive(t *testing.T, nodes int) *tieredCluster {
	harness.Parallel(t, harness.Waiting)
	a := &tieredCluster{t: t, folder: t.TempDir(), want: map[string]string{"a": "", "b": ""}}
	a.Cluster = harness.StartCluster(t, nodes, archiveArgs(a.folder)...)
	client := a.Nodes[0].Client()
	for name := range a.want {
		a.accepted(client.Create(name, harness.Headers("Content-Type", text), ""))
	}
	a.grow()
	a.accepted(client.Create("fork", harness.Headers("Stream-Forked-From", harness.StreamPath("a")), ""))
	a.want["fork"] = a.want["a"]
	a.waitArchived()
	return a
}

func (a *tieredCluster) must(err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatal(err)
	}
}

func (a *tieredCluster) accepted(answer harness.Answer, err error) {
	a.t.Helper()
	if err != nil || answer.Status >= 300 {
		a.t.Fatal(answer, err)
	}
}

func (a *tieredCluster) grow() {
	for range 4 {
		for name := range a.want {
			data := strings.Repeat(fmt.Sprint(a.stored, name), 10_000)
			a.accepted(a.Nodes[0].Client().Append(name, harness.Headers("Content-Type", text), data))
			a.want[name] += data
			a.stored += uint64(len(data))
		}
	}
}

func (a *tieredCluster) run(args ...string) string {
	a.t.Helper()
	return runCommand(a.t, append(args, "--url", a.Nodes[0].URL())...)
}

func (a *tieredCluster) wait(what string, done func(wire.TierStatus) bool) {
	a.t.Helper()
	harness.Eventually(a.t, time.Minute, what, func() error {
		var s wire.TierStatus
		answer, err := a.Nodes[0].Operate("GET", wire.TierPath)
		if err != nil || answer.Status != 200 || json.Unmarshal(answer.Body, &s) != nil || !done(s) {
			return fmt.Errorf("got %s, %v", answer.Body, err)
		}
		return nil
	})
}

func (a *tieredCluster) waitArchived() {
	a.t.Helper()
	a.wait("all data is in own objects", func(s wire.TierStatus) bool {
		return s.ArchivedBytes == a.stored && s.Foreign == 0
	})
}

// check reads every byte through every node, without the cache.
func (a *tieredCluster) check(prefix string) {
	a.t.Helper()
	for _, n := range a.Nodes {
		cached, _ := filepath.Glob(filepath.Join(n.Dir, "tier-cache", "*"))
		for _, file := range cached {
			a.must(os.RemoveAll(file))
		}
		for name, want := range a.want {
			if got, err := n.Client().ReadAll(prefix+name, "-1", nil); err != nil || string(got.Bytes()) != want {
				a.t.Fatalf("%s on %s: got %d bytes and %v, want %d", name, n.ID, len(got.Bytes()), err, len(want))
			}
		}
	}
}

func (a *tieredCluster) restart(args []string, nodes ...*harness.Node) {
	for _, n := range nodes {
		n.Stop()
		n.Args = args
		n.Start()
		a.WaitReady()
	}
}

// restore starts a new cluster from the last backup and reads all data.
func (a *tieredCluster) restore(where string, args ...string) *tieredCluster {
	a.t.Helper()
	restored := *a
	restored.Cluster = harness.NewCluster(a.t, 1, args...)
	n := restored.Nodes[0]
	runCommand(a.t, "backup", "restore", where, "--data-dir", n.Dir, "--node-id", n.ID, "--peer-addr", n.PeerAddr)
	restored.Start()
	restored.WaitReady()
	restored.check("")
	return &restored
}

func TestABackupKeepsAndRestoresArchivedData(t *testing.T) {
	tiers.Require(t, tiers.Release)
	a, where, other := startArchive(t, 3), t.TempDir(), t.TempDir()
	a.run("tier", "pause")
	a.grow() // The base has these records with data, and the earlier ones without.
	base := createBackup(t, a.Followers()[0], where)
	a.run("tier", "resume")
	a.grow()
	a.waitArchived()
	last := createBackup(t, a.Followers()[0], where)
	if last.Base == nil {
		t.Fatal("the second backup is not incremental")
	}
	for name := range a.want {
		a.accepted(a.Nodes[0].Client().Delete(name))
	}
	owner := ""
	a.wait("only backups use objects", func(s wire.TierStatus) bool {
		owner = s.Owner
		return len(s.Holds) == 2 && s.Held == int(s.Objects)
	})
	if got := runCommand(t, "backup", "verify", where); !strings.Contains(got, "NOT checked") {
		t.Fatal(got)
	}
	mustFail(t, "damaged or missing", "backup", "verify", where, "--tier-url", other)
	runCommand(t, "tier", "copy", "file://"+a.folder, "file://"+other)
	same, moved := a.restore(where, archiveArgs(a.folder)...), a.restore(where, archiveArgs(other)...)
	same.waitArchived()
	moved.waitArchived()
	for _, id := range []string{base.ID, last.ID} {
		runCommand(t, "backup", "verify", where, "--backup", id, "--tier-url", "file://"+a.folder)
	}

	streams := []string{"backup", "restore", where, "--streams", "**", "--prefix", "r/", "--into",
		same.Nodes[0].URL() + "/v1/stream"}
	mustFail(t, "set --tier-url", streams...)
	runCommand(t, append(streams, "--tier-url", "file://"+a.folder)...)
	mustFail(t, "damaged or missing", append(streams, "--tier-url", t.TempDir(), "--on-conflict", "replace")...)
	same.check("r/")

	mustFail(t, "delete the newer backup first", "backup", "delete", where, base.ID)
	mustFail(t, "there is no backup", "backup", "delete", where, "..")
	mustFail(t, "belongs to cluster", "backup", "delete", where, last.ID, "--url", same.Nodes[0].URL())
	a.run("backup", "delete", where, last.ID)
	a.run("backup", "delete", where, base.ID)
	a.wait("the backups and their objects are deleted", func(s wire.TierStatus) bool {
		objects, _ := os.ReadDir(filepath.Join(a.folder, owner, "objects"))
		backups, _ := os.ReadDir(where)
		return len(s.Holds)+len(objects)+len(backups) == 0
	})
	a.must(os.RemoveAll(filepath.Join(other, owner)))
	same.check("")
	moved.check("")
}

func TestARecoveredClusterKeepsArchivedData(t *testing.T) {
	tiers.Require(t, tiers.Release)
	a, where := startArchive(t, 3), t.TempDir()
	n, plan := a.Nodes[0], filepath.Join(t.TempDir(), "plan.json")
	mustFail(t, "not a directory", "backup", "create", "--full", "--url", n.URL(), filepath.Join(os.DevNull, "x"))
	a.wait("the failed backup has no hold", func(s wire.TierStatus) bool { return len(s.Holds) == 0 })
	createBackup(t, a.Nodes[1], where)
	a.WaitEqual()
	a.Nodes[1].Kill()
	a.Nodes[2].Kill()
	local := filepath.Join(t.TempDir(), "local.tar")
	a.run("backup", "create", "--local", local)
	n.Kill()
	a.must(os.WriteFile(plan, []byte(runCommand(t, "recover", "plan", "--json", n.Dir)), 0o600))
	runCommand(t, "recover", "apply", "--plan", plan, "--data-dir", n.Dir, "--yes")
	a.Nodes = a.Nodes[:1]
	a.Start()
	a.WaitReady()
	a.check("")
	a.grow()
	a.waitArchived()
	a.wait("the old objects are forgotten", func(s wire.TierStatus) bool { return s.Released+len(s.Holds) == 0 })
	a.check("")
	for _, location := range []string{where, local} {
		runCommand(t, "backup", "verify", location, "--tier-url", "file://"+a.folder)
	}
}

func TestTheTierIsTurnedOffAndOnAgain(t *testing.T) {
	tiers.Require(t, tiers.Release)
	a, where := startArchive(t, 3), t.TempDir()
	old := createBackup(t, a.Nodes[0], where)
	a.run("tier", "off")
	a.grow()
	a.wait("all data is local", func(s wire.TierStatus) bool {
		a.check("")
		return s.ArchivedBytes == 0
	})
	if createBackup(t, a.Nodes[0], where).Base != nil {
		t.Fatal("the backup is based on one that lacks the data")
	}
	a.restore(where).Kill()
	runCommand(t, "backup", "verify", where, "--backup", old.ID, "--tier-url", "file://"+a.folder)
	a.run("backup", "delete", where, old.ID)
	a.wait("the store is empty", func(s wire.TierStatus) bool {
		objects, _ := filepath.Glob(filepath.Join(a.folder, "*", "objects", "*"))
		markers, _ := filepath.Glob(filepath.Join(a.folder, "*", "marker-*"))
		return s.Owner == "" && len(objects)+len(markers) == 0
	})
	a.restart(nil, a.Nodes...)
	if _, err := os.Stat(filepath.Join(a.Nodes[0].Dir, "tier-cache")); err == nil {
		t.Fatal("the cache remains")
	}
	a.check("")
	a.WaitEqual()
	a.restart(archiveArgs(a.folder), a.Nodes...)
	a.run("tier", "resume")
	a.waitArchived()
	a.check("")
}

func TestTheTierMovesToAnotherBucket(t *testing.T) {
	tiers.Require(t, tiers.Release)
	other := t.TempDir()
	a, where := startArchive(t, 3), t.TempDir()
	createBackup(t, a.Nodes[0], where)
	runCommand(t, "tier", "copy", a.folder, other)
	a.run("tier", "pause")
	archived := a.stored
	a.grow()
	a.restart(archiveArgs(other), a.Nodes[:2]...)
	a.check("")
	a.run("tier", "resume") // too early
	a.wait("uploads wait for a common store", func(s wire.TierStatus) bool {
		return s.Mode == "on" && len(s.Unconfirmed) > 0 && len(s.Unconfirmed) < 3 && s.ArchivedBytes == archived
	})
	a.run("tier", "pause")
	runCommand(t, "tier", "copy", a.folder, other)
	a.restart(archiveArgs(other), a.Nodes[2])
	a.run("tier", "resume")
	a.must(os.RemoveAll(a.folder))
	a.waitArchived()
	a.check("")
	a.WaitEqual()
	runCommand(t, "backup", "verify", where, "--tier-url", other)
}
