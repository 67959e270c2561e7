package e2e

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mainstem/httpapi/adminapi/wire"
	"mainstem/test/harness"
	"mainstem/test/tiers"
)

func (a *tieredCluster) waitHolds(want int) (status wire.TierStatus) {
	a.t.Helper()
	a.wait("the number of holds is right", func(s wire.TierStatus) bool {
		status = s
		return len(s.Holds) == want
	})
	return status
}

func (a *tieredCluster) readFile(name string) []byte {
	a.t.Helper()
	content, err := os.ReadFile(name)
	a.must(err)
	return content
}

func TestBackupDeleteKeepsBasesAndOtherFiles(t *testing.T) {
	tiers.Require(t, tiers.Release)
	a, where, far := startArchive(t, 1), t.TempDir(), filepath.Join(t.TempDir(), "far")
	base, child := createBackup(t, a.Nodes[0], where), createBackup(t, a.Nodes[0], where)
	a.must(os.Rename(filepath.Join(where, child.ID), far+".unmounted"))
	a.must(os.Symlink(far, filepath.Join(where, child.ID)))
	mustFail(t, "remove the link", "backup", "delete", where, base.ID, "--url", a.Nodes[0].URL())
	a.must(os.Rename(far+".unmounted", far))
	mustFail(t, "delete the newer backup first", "backup", "delete", where, base.ID)
	runCommand(t, "backup", "delete", "file://"+where, child.ID, "--keep-hold")

	dir := filepath.Join(where, base.ID)
	a.must(os.Mkdir(filepath.Join(dir, "sub"), 0o700))
	for _, name := range []string{"notes", "sub/state-000001", "state-000009.part12", "manifest.json"} {
		a.must(os.WriteFile(filepath.Join(dir, name), []byte("x"), 0o600))
	}
	_, errs, code := tryCommand(t, "backup", "delete", where, base.ID)
	if code != 0 || !strings.Contains(errs, "mainstem tier release") {
		t.Fatalf("got exit code %d and %q, want a warning", code, errs)
	}
	a.readFile(filepath.Join(dir, "sub/state-000001"))
	backups, _ := os.ReadDir(where)
	if files, _ := os.ReadDir(dir); len(backups) != 1 || len(files) != 2 || files[0].Name() != "notes" {
		t.Fatalf("got %v and %v, want only the other files", backups, files)
	}
	for i, h := range a.waitHolds(2).Holds {
		a.run("tier", "release", h.ID)
		a.waitHolds(1 - i)
	}
}

func TestATarBackupKeepsItsHoldUntilItIsDeleted(t *testing.T) {
	tiers.Require(t, tiers.Release)
	a, file := startArchive(t, 1), filepath.Join(t.TempDir(), "backup.tar")
	id := createBackup(t, a.Nodes[0], file).ID
	padded := append(a.readFile(file), make([]byte, 8192)...)
	a.must(os.WriteFile(file, slices.Concat(padded, padded), 0o600))
	mustFail(t, "also contains", "backup", "delete", file, id, "--url", a.Nodes[0].URL())
	a.readFile(file)
	a.waitHolds(1)
	a.must(os.WriteFile(file, padded, 0o600))
	a.run("backup", "delete", file, id)
	a.waitHolds(0)
	if _, err := os.Stat(file); err == nil {
		t.Fatal("the file remains")
	}
}

func TestVerifyAndCopyFindDamageInAHeldObject(t *testing.T) {
	tiers.Require(t, tiers.Release)
	a, other := startArchive(t, 1), t.TempDir()
	createBackup(t, a.Nodes[0], t.TempDir())
	for name := range a.want {
		a.accepted(a.Nodes[0].Client().Delete(name))
	}
	a.wait("only the backup uses objects", func(s wire.TierStatus) bool { return s.Held == int(s.Objects) })
	a.run("tier", "verify")
	runCommand(t, "tier", "copy", a.folder, other)
	objects, _ := filepath.Glob(filepath.Join(a.folder, "*", "objects", "*"))
	source, target := objects[0], other+strings.TrimPrefix(objects[0], a.folder)
	intact := a.readFile(source)
	readable := slices.Concat(intact, []byte("x"))
	a.must(os.WriteFile(target, readable, 0o600))
	for _, damaged := range [][]byte{intact[:10], slices.Concat([]byte("?"), intact[1:])} {
		a.must(os.WriteFile(source, damaged, 0o600))
		mustFail(t, "damaged or missing", "tier", "verify", "--url", a.Nodes[0].URL())
		mustFail(t, filepath.Base(source)+" was not copied", "tier", "copy", a.folder, other)
		if !bytes.Equal(a.readFile(target), readable) {
			t.Fatal("the target was overwritten")
		}
	}
	a.must(os.Remove(source))
	mustFail(t, filepath.Base(source)+" is missing", "tier", "copy", a.folder, other)
	a.Nodes[0].Stop()
	a.must(os.Remove(strings.Replace(source, "/objects/", "/receipts/", 1)))
	runCommand(t, "tier", "copy", a.folder, other)
}

// The runbook TierDamaged advises a trim or a delete if there is no copy of an object.
func TestTheRemediesForLostObjectsEndTheDamage(t *testing.T) {
	tiers.Require(t, tiers.Release)
	a := startArchive(t, 1)
	n := a.Nodes[0]
	objects, _ := filepath.Glob(filepath.Join(a.folder, "*", "objects", "*"))
	for _, object := range objects {
		a.must(os.Remove(object))
	}
	mustFail(t, "TierDamaged.md", "tier", "verify", "--url", n.URL())
	head, err := n.Client().Head("b", nil)
	a.accepted(head, err)
	a.accepted(n.Client().Append("b", harness.Headers("Content-Type", text), "kept"))

	a.run("stream", "trim", "b", head.Header.Get("Stream-Next-Offset"))
	a.run("stream", "delete", "a", "fork")
	a.want, a.stored = map[string]string{"b": "kept"}, uint64(len("kept"))
	a.wait("no stream refers to a lost object", func(s wire.TierStatus) bool { return s.ArchivedBytes <= a.stored })
	a.run("tier", "verify")
	a.check("")
}

func TestARestoredClusterDoesNotClaimAWrongStore(t *testing.T) {
	tiers.Require(t, tiers.Release)
	a, where, wrong := startArchive(t, 1), t.TempDir(), t.TempDir()
	createBackup(t, a.Nodes[0], where)
	a.Cluster = harness.NewCluster(t, 1, archiveArgs(wrong)...)
	n := a.Nodes[0]
	runCommand(t, "backup", "restore", where, "--data-dir", n.Dir, "--node-id", n.ID, "--peer-addr", n.PeerAddr)
	a.Start()
	a.WaitReady()
	a.grow()
	a.wait("the status names the cause", func(s wire.TierStatus) bool {
		return strings.Contains(s.Problem, "correct tier.url")
	})
	if files, _ := os.ReadDir(wrong); len(files) > 0 {
		t.Fatalf("the wrong store has %v", files)
	}
	a.restart(archiveArgs(a.folder), n)
	a.waitArchived()
	a.check("")
}
