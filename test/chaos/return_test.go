package chaos

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const (
	usedShare      = 0.7 // of each disk, when the member leaves
	fillerBytes    = 1 << 20
	returnWithin   = time.Minute
	stepPollPause  = 500 * time.Microsecond
	discardMessage = "does not fit beside the outdated database"
)

// returnStep is a step of a member that replaces its database by a snapshot for which it has no room.
type returnStep struct {
	name    string
	reached func(n *harness.Node, before dataFiles) bool
}

var returnSteps = []returnStep{
	{"the decision", func(n *harness.Node, _ dataFiles) bool {
		return strings.Contains(n.Log(), discardMessage)
	}},
	{"the stand-in", func(n *harness.Node, _ dataFiles) bool { return filesOf(n).hasStandIn }},
	{"the empty database", func(n *harness.Node, before dataFiles) bool { return filesOf(n).database != before.database }},
	{"the empty log", func(n *harness.Node, before dataFiles) bool {
		return !slices.ContainsFunc(filesOf(n).segments, func(name string) bool { return slices.Contains(before.segments, name) })
	}},
	{"the transfer", func(n *harness.Node, _ dataFiles) bool { return filesOf(n).receivedFiles > 2 }},
	{"the complete snapshot", func(n *harness.Node, before dataFiles) bool { return filesOf(n).hasSnapshotAfter(before) }},
	{"the restore", hasRestored},
}

func hasRestored(n *harness.Node, before dataFiles) bool {
	now := filesOf(n)
	return now.hasSnapshotAfter(before) && now.hasTables
}

// TestAnAbsentMemberReturnsToATightDisk erases data while a voter is away, so that the voter needs a snapshot. Its disk has
// no room for two databases. The power fails after each step of its return. Nothing may be lost, the voter needs no command,
// and no request may get 507.
func TestAnAbsentMemberReturnsToATightDisk(t *testing.T) {
	tiers.Require(t, tiers.Release)
	p := require(t)
	// A member that starts again continues with the next step.
	t.Run("all steps", func(t *testing.T) { checkReturn(t, p, returnSteps) })
	if p.all {
		for _, step := range returnSteps { // Each has new disks, because the load adds data.
			t.Run(step.name, func(t *testing.T) { checkReturn(t, p, []returnStep{step}) })
		}
	}
}

func checkReturn(t *testing.T, p plan, steps []returnStep) {
	rig := newPowerRigWith(t, p, 3, int64(p.pick(256, 512)), "--erase-grace", "1s",
		"--raft-snapshot-bytes", "8MiB", "--raft-trailing-bytes", "2MiB")
	rig.suite.hasNoTier = true // It would move the data off the disks.
	rig.fillTo(usedShare)
	var load *clients
	rig.suite.round(0, func(c *clients) {
		load = c
		rig.absence(c, steps)
	})
	for _, o := range load.history.all() {
		if o.Status == http.StatusInsufficientStorage {
			t.Fatalf("a request got 507: %+v", o)
		}
	}
	rig.logUsage()
}

// fillTo stores random data until the database and the ballast use a share of each disk.
func (r *powerRig) fillTo(share float64) {
	t, leader := r.suite.t, r.suite.cluster.Leader()
	client, h, body := leader.Client(), harness.Headers("Content-Type", "application/octet-stream"), make([]byte, fillerBytes)
	free, total, err := r.disks[leader].Space()
	if err != nil {
		t.Fatal(err)
	}
	for i := range (free - int64((1-share)*float64(total))) / fillerBytes {
		rand.Read(body)
		harness.Eventually(t, recoverWithin, "fill the disks", func() error { // The log can fill a disk for a moment.
			a, err := client.Create(fmt.Sprintf("filler/%d", i), h, string(body))
			if err == nil && a.Status >= 300 {
				err = &harness.Refused{Answer: a}
			}
			return err
		})
	}
	r.suite.eraseWithout(nil) // The log has a second copy of the newest data.
	r.suite.cluster.WaitReady()
	r.logUsage()
}

// absence cuts the power of a node, erases data on the others, and cuts the power again after each of the steps.
func (r *powerRig) absence(c *clients, steps []returnStep) {
	s := r.suite
	away := s.any(1)
	n := away[0]
	defer s.away(n)()
	r.powerOff(away)
	r.disks[n].Unmount()
	r.disks[n].Remount()
	before := filesOf(n)
	c.waitAcks(acksBetween)
	s.eraseWithout(n)
	s.fault("erase without a member")
	hasDiscarded := false
	for i, step := range steps {
		isReached := func() bool { return step.reached(n, before) || hasRestored(n, before) } // A busy machine can miss a step.
		if i > 0 && isReached() {
			continue // The last power cut has also followed this step.
		}
		n.Start()
		for end := time.Now().Add(harness.Limit(returnWithin)); !isReached(); time.Sleep(stepPollPause) {
			if time.Now().After(end) || !n.Running() {
				s.t.Fatalf("%s does not reach %s: %+v", n.ID, step.name, filesOf(n))
			}
		}
		r.powerOff(away)
		s.fault("power cut after " + step.name)
		hasDiscarded = hasDiscarded || strings.Contains(n.Log(), discardMessage)
		r.disks[n].Unmount()
		r.disks[n].Remount()
	}
	if !hasDiscarded {
		s.t.Fatalf("%s had room for two databases", n.ID)
	}
	n.Start()
	n.WaitReadyWithin(returnWithin)
}

// eraseWithout erases a folder, and waits until all members have dropped their logs. away is an exception, or nil.
func (s *suite) eraseWithout(away *harness.Node) {
	others := slices.DeleteFunc(slices.Clone(s.cluster.Nodes), func(n *harness.Node) bool { return n == away })
	client := others[0].Client()
	var status struct {
		ID      uint64 `json:"erase_id"`
		Members []struct {
			NodeID   string `json:"node_id"`
			Complete bool   `json:"complete"`
		} `json:"members"`
	}
	decode := func(a harness.Answer, err error) error {
		if err == nil && a.Status >= 300 {
			err = &harness.Refused{Answer: a}
		}
		if err != nil {
			return err
		}
		return json.Unmarshal(a.Body, &status)
	}
	harness.Eventually(s.t, recoverWithin, "erase", func() error {
		if _, err := client.Create("users/1/chat", harness.Headers("Content-Type", "text/plain"), "a secret"); err != nil {
			return err
		}
		return decode(client.Do(context.Background(), http.MethodDelete, "/v1/streams?prefix=users/1/&erase=true", nil, nil))
	})
	target := fmt.Sprintf("/v1/streams?erase_id=%d", status.ID)
	harness.Eventually(s.t, returnWithin, "erase on the other members", func() error {
		err := decode(client.Get(target, nil))
		for _, m := range status.Members {
			if !m.Complete && (away == nil || m.NodeID != away.ID) {
				return fmt.Errorf("%s is not done", m.NodeID)
			}
		}
		return err
	})
}

// dataFiles describes a data directory. Files that vanish while they are read do not count.
type dataFiles struct {
	database      string   // name of the current one
	hasTables     bool     // in it
	segments      []string // of the log
	snapshots     []string // complete ones with a checkpoint
	hasStandIn    bool
	receivedFiles int // of an incomplete snapshot beside a stand-in
}

func filesOf(n *harness.Node) (f dataFiles) {
	glob := func(parts ...string) []string {
		paths, _ := filepath.Glob(filepath.Join(parts...))
		return paths
	}
	pointer, _ := os.ReadFile(filepath.Join(n.Dir, "database", "current.json"))
	for _, dir := range glob(n.Dir, "database", "db-*") {
		if strings.Contains(string(pointer), filepath.Base(dir)) {
			f.database, f.hasTables = filepath.Base(dir), len(glob(dir, "*.sst")) > 0
		}
	}
	f.segments = glob(n.Dir, "log", "*.wal")
	incomplete := 0
	for _, dir := range glob(n.Dir, "snapshots", "*") {
		switch meta, err := os.ReadFile(filepath.Join(dir, "meta.json")); {
		case err != nil:
			incomplete = max(incomplete, len(glob(dir, "database", "*")))
		case strings.Contains(string(meta), "Awaited"):
			f.hasStandIn = true
		default:
			f.snapshots = append(f.snapshots, dir)
		}
	}
	if f.hasStandIn && !f.hasTables {
		f.receivedFiles = incomplete
	}
	return f
}

// hasSnapshotAfter reports whether a snapshot has followed the deletion of an earlier database.
func (f dataFiles) hasSnapshotAfter(before dataFiles) bool {
	return f.database != before.database &&
		slices.ContainsFunc(f.snapshots, func(dir string) bool { return !slices.Contains(before.snapshots, dir) })
}
