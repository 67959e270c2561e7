package e2e

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// placesOf returns the first folder below each root that has a file with one of the markers.
func placesOf(t *testing.T, markers []string, roots ...string) map[string]bool {
	t.Helper()
	places := map[string]bool{}
	for _, root := range roots {
		err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
			var content []byte
			if err == nil && entry.Type().IsRegular() && entry.Name() != "ballast" {
				content, err = os.ReadFile(path)
			}
			for _, marker := range markers {
				if bytes.Contains(content, []byte(marker)) {
					place, _, _ := strings.Cut(strings.TrimPrefix(path, root+"/"), "/")
					places[place] = true
				}
			}
			if errors.Is(err, fs.ErrNotExist) { // The nodes are running.
				return nil
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return places
}

func TestEraseOfAFolderLeavesNoBytes(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	a := &tieredCluster{t: t, folder: t.TempDir(), want: map[string]string{}}
	a.Cluster = harness.StartCluster(t, 3, archiveArgs(a.folder)...)
	client, plain, backups := a.Nodes[0].Client(), harness.Headers("Content-Type", text), t.TempDir()
	var markers []string
	marker := func() string { // Random text does not compress.
		markers = append(markers, rand.Text())
		return markers[len(markers)-1]
	}
	store := func(name, data string) (next string) {
		answer, err := client.Create(name, plain, data)
		a.accepted(answer, err)
		a.stored += uint64(len(data))
		return answer.Next()
	}
	a.run("tier", "pause") // The streams then share an object.
	store("users/4/archived", marker())
	store("users/4/deleted", marker())
	store("users/4/forked", marker())
	trimAt := store("users/4/trimmed", marker())
	a.want["users/42/a"] = strings.Repeat(rand.Text(), 100)
	store("users/42/a", a.want["users/42/a"])
	old := createBackup(t, a.Nodes[0], backups)
	a.run("tier", "resume")
	a.waitArchived()
	a.run("tier", "pause")
	for _, n := range a.Nodes { // fills the caches
		_, err := n.Client().ReadAll("users/4/archived", "-1", nil)
		a.must(err)
	}
	store("users/4/local", marker())
	a.accepted(client.Create("users/4/leased", harness.Headers("Content-Type", text, "Stream-Lease", "600", "Stream-Will", marker()), ""))
	for _, name := range []string{"users/4/local", "users/4/forked", "users/4/forked"} { // Replaced labels must leave too.
		a.run("stream", "update", name, "--label", "title="+marker())
	}
	a.accepted(client.Create("shared", harness.Headers("Stream-Forked-From", harness.StreamPath("users/4/forked")), ""))
	a.accepted(client.Create("copy", harness.Headers("Stream-Forked-From", harness.StreamPath("users/4/local"),
		"Stream-Fork-Offset", "0000000000000000_0000000000000000", "Stream-Fork-Sub-Offset", "26"), ""))
	a.want["shared"], a.want["copy"] = "", ""
	// An erase of another folder moves the data to the tables and the snapshots.
	a.run("stream", "delete", "--prefix", "nobody/", "--erase", "--yes")
	a.run("tier", "resume")
	a.run("stream", "erase-status", "--wait")
	a.run("tier", "pause")
	store("users/4/new", marker())
	large := make([]byte, 32<<10) // It stays in a segment of the log, next to the data of the other user.
	rand.Read(large)
	a.want["users/42/large"] = string(large[12<<10:])
	for name, data := range map[string]string{"users/4/large": string(large[:20<<10]) + marker(), "users/42/large": a.want["users/42/large"]} {
		store(name, "") // The body of a PUT is always copied.
		a.accepted(client.Append(name, plain, data))
		a.stored += uint64(len(data))
	}
	_, err := client.ReadAll("users/4/large", "-1", nil) // The node has then applied both appends.
	a.must(err)
	if kept, _ := filepath.Glob(filepath.Join(a.Nodes[0].Dir, "database", "*", "*.seg")); len(kept) == 0 && runtime.GOOS == "linux" {
		t.Fatal("the database keeps no segment of the log")
	}
	roots := []string{a.folder}
	for _, n := range a.Nodes {
		roots = append(roots, n.Dir)
	}
	found := placesOf(t, markers, roots[1:]...)
	if !found["database"] || !found["snapshots"] || !found["log"] || !found["tier-cache"] ||
		len(placesOf(t, markers, a.folder)) == 0 || len(placesOf(t, markers[len(markers)-1:], roots...)) == 0 {
		t.Fatalf("before the erase, the search finds the data only in %v", found)
	}

	a.run("stream", "trim", "users/4/trimmed", trimAt)
	a.run("stream", "delete", "users/4/deleted", "users/4/forked")
	a.run("stream", "delete", "--prefix", "users/4/", "--erase", "--yes")
	a.run("tier", "resume")
	a.run("stream", "erase-status", "--wait")
	if found := placesOf(t, markers, roots...); len(found) > 0 {
		t.Errorf("after the erase, the data is still in %v", found)
	}
	later := t.TempDir()
	clean := createBackup(t, a.Nodes[0], later)
	report := a.run("stream", "erase-status", "--backups", backups, "--backups", later)
	if !strings.Contains(report, "backup "+old.ID) || strings.Contains(report, "backup "+clean.ID) {
		t.Errorf("the report does not name exactly the old backup:\n%s", report)
	}
	if report := a.run("stream", "erase-status", "--backups", later+"/misspelt"); !strings.Contains(report, "none found in") {
		t.Errorf("the report for a wrong location is:\n%s", report)
	}
	a.check("")
	a.WaitEqual()
	a.run("backup", "delete", later, clean.ID) // It holds the objects of the other user.

	away := a.Nodes[2]
	away.Stop()
	a.run("stream", "delete", "--prefix", "users/42/", "--erase", "--yes")
	mustFail(t, "member "+away.ID, "stream", "erase-status", "--url", a.Nodes[0].URL())
	if tiers.Includes(tiers.Soak) {
		a.must(os.Mkdir(filepath.Join(away.Dir, "quarantine-1"), 0o700))
		away.Start()
		if report := a.run("stream", "erase-status", "--wait"); !strings.Contains(report, "member "+away.ID+" has old data") {
			t.Errorf("the report does not name the quarantine:\n%s", report)
		}
		if found := placesOf(t, []string{a.want["users/42/a"][:26]}, roots...); len(found) > 0 {
			t.Errorf("after the return of the member, the data is still in %v", found)
		}
		a.want = map[string]string{"shared": ""}
		createBackup(t, away, later)
		a.restore(later, archiveArgs(a.folder)...).run("stream", "erase-status", "--wait")
	}
}
