package sim

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"mainstem/cluster"
	"mainstem/httpapi"
	"mainstem/stream"
	"mainstem/test/tiers"
)

const lateMark = "a-late-secret"

// filesWithLateMark returns the files of all nodes that contain lateMark.
func filesWithLateMark(dir string) (paths []string) {
	eachFile(dir, func(path string) {
		if content, _ := os.ReadFile(path); bytes.Contains(content, []byte(lateMark)) {
			paths = append(paths, path)
		}
	})
	return paths
}

func deleteFolder(t *testing.T, n *Node, query string) {
	t.Helper()
	w := httptest.NewRecorder()
	if n.Streams.ServeHTTP(w, httptest.NewRequest("DELETE", "/v1/streams?"+query, nil)); w.Code != 200 {
		t.Fatal(w.Body)
	}
}

func waitForErase(t *testing.T, n *Node, id string) httpapi.EraseStatus {
	t.Helper()
	for range 3000 {
		if status, _ := eraseStatus(t, n, id); status.Complete {
			return status
		}
		time.Sleep(100 * time.Millisecond)
	}
	t.Fatalf("the erase %s does not complete", id)
	return httpapi.EraseStatus{}
}

// eraseUser erases the folder users/4/ with a query, and returns the ID of the complete erase.
func eraseUser(t *testing.T, c *Cluster, query string) string {
	t.Helper()
	n := c.WaitLeader()
	time.Sleep(5 * time.Second) // for the feature level
	request(t, n, "PUT", "users/4/log", text, "x", 201)
	deleteFolder(t, n, "prefix=users/4/&erase=true"+query)
	id := strconv.FormatUint(waitForErase(t, n, "last").ID, 10)
	time.Sleep(5 * time.Second) // The log records that all members have completed it.
	return id
}

// proposeLate sends an append as a node does that checks nothing.
func proposeLate(t *testing.T, n *Node) {
	t.Helper()
	proposeLateTo(t, n, "users/4/log")
}

func proposeLateTo(t *testing.T, n *Node, name stream.Name) {
	t.Helper()
	late := stream.Append{Name: name, ContentType: "text/plain", Body: stream.Payload{Data: []byte(lateMark)}}
	if result, err := n.Cluster.Submit(t.Context(), late); err != nil || result.Rejection == nil {
		t.Fatalf("got %+v, %v", result, err)
	}
}

func TestRefusedWritesOfAnErasedFolderReachNoDisk(t *testing.T) {
	tiers.Require(t, tiers.Release)
	for _, block := range []string{"&block=3600", ""} {
		inBubble(t, func(t *testing.T, dir string) {
			c := New(t, Options{Dir: dir, OnDisk: true, HTTP: func(cfg *httpapi.Config) {
				cfg.Rules = []httpapi.StreamRule{{Pattern: "users/*/made", CreateOnAppend: true}}
			}})
			eraseUser(t, c, block)
			request(t, c.WaitLeader(), "PUT", "source", text, "x", 201)
			c.Stop("n3")
			c.Start("n3")
			c.WaitReady()
			labels := Headers{"Stream-Labels": "title=" + lateMark}
			for _, n := range c.Running() {
				request(t, n, "POST", "users/4/log", text, lateMark, 404)
				request(t, n, "POST", "users/4/log", Headers{"Stream-Closed": "true", "Stream-Labels": labels["Stream-Labels"]}, "", 404)
				request(t, n, "PATCH", "users/4/log", labels, "", 404)
				request(t, n, "PUT", "shared", Headers{"Stream-Forked-From": Base + "users/4/log"}, lateMark, 404)
				request(t, n, "DELETE", "users/4/"+lateMark, nil, "", 404)
				for _, change := range []Headers{{"Stream-TTL": "60"}, {"Stream-Erase": "true"}} {
					request(t, n, "PATCH", "users/4/"+lateMark, change, "", 404)
				}
				if block != "" {
					request(t, n, "PUT", "users/4/file", text, lateMark+strings.Repeat("x", stream.PackedBytesMin), 409)
					request(t, n, "PUT", "users/4/fork", Headers{"Stream-Forked-From": Base + "source"}, lateMark, 409)
					request(t, n, "POST", "users/4/made", text, lateMark, 409)
				}
			}
			if paths := filesWithLateMark(dir); paths != nil {
				t.Errorf("%q: the refused bytes are in %v", block, paths)
			}
		})
	}
}

func TestAStaleReplicaRefusesNoWrite(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		c := New(t, Options{Dir: dir})
		eraseUser(t, c, "&block=3600")
		leader := c.WaitLeader()
		stale := c.Node(c.Others(leader.ID)[0])
		c.isolate(stale.ID)
		deleteFolder(t, leader, "unblock=users/4/")
		request(t, leader, "PUT", "users/4/log", text, "a", 201)
		request(t, stale, "PUT", "users/4/new", text, "", 503)
		c.Net.Heal()
		request(t, stale, "POST", "users/4/log", text, "b", 204)
		request(t, stale, "PUT", "users/4/new", text, "", 201)

		deleteFolder(t, leader, "prefix=users/4/&block=10")
		time.Sleep(9 * time.Second)
		request(t, stale, "PUT", "users/4/new", text, "", 409)
		time.Sleep(time.Second)
		request(t, stale, "PUT", "users/4/new", text, "", 201)
	})
}

func TestALateWriteInTheLogCausesAnotherRound(t *testing.T) {
	tiers.Require(t, tiers.Release)
	for _, crashes := range []bool{false, true} {
		inBubble(t, func(t *testing.T, dir string) {
			c := New(t, Options{Dir: dir, OnDisk: true})
			id := eraseUser(t, c, "&block=3600")
			var views []io.Closer // They hold up the rounds.
			for _, n := range c.Running() {
				view, err := n.View()
				if err != nil {
					t.Fatal(err)
				}
				views = append(views, view)
			}
			proposeLate(t, c.WaitLeader())
			for range 2 {
				for _, n := range c.Running() {
					if _, missing := eraseStatus(t, n, id); len(missing) != 3 || len(filesWithLateMark(dir)) < 2 {
						t.Fatalf("%s waits only for %v, and the bytes are in %v", n.ID, missing, filesWithLateMark(dir))
					}
				}
				time.Sleep(5 * time.Second)
			}
			for _, view := range views {
				view.Close()
			}
			if crashes { // The round has flushed the database, so no node applies the entry again.
				c.Crash(c.IDs...)
				for _, id := range c.IDs {
					c.Start(id)
				}
				c.WaitReady()
			}
			waitForErase(t, c.WaitLeader(), id)
			if paths := filesWithLateMark(dir); paths != nil {
				t.Errorf("the erase is complete, and the bytes are in %v", paths)
			}
			if last := waitForErase(t, c.WaitLeader(), "last").ID; fmt.Sprint(last) != id {
				t.Errorf("the last erase is %d instead of %s", last, id)
			}
			c.WaitEqual()
		})
	}
}

func TestAnUpgradedMemberRemovesTheLateWritesThatItHasNotNoted(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		c := New(t, Options{Dir: dir, OnDisk: true, Cluster: func(cfg *cluster.Config) { cfg.Level = new(byte(stream.BlocksFeatureLevel)) }})
		leader := c.WaitLeader()
		block := stream.BlockFolder{Folder: stream.DigestOf("users/4/"), Seconds: 3600, Client: stream.DigestOf(""), BlocksMax: 1}
		request(t, leader, "PUT", "users/4/log", text, "x", 201)
		if result, err := leader.Cluster.Submit(t.Context(), block); err != nil || result.Rejection != nil { // without its name, as at that level
			t.Fatal(err, result.Rejection)
		}
		deleteFolder(t, leader, "prefix=users/4/&erase=true")
		id := strconv.FormatUint(waitForErase(t, leader, "last").ID, 10)
		time.Sleep(5 * time.Second) // The log records that all members have completed it.
		upgraded := c.Others(leader.ID)[0]
		view, err := c.Node(upgraded).View() // It holds up the round.
		if err != nil {
			t.Fatal(err)
		}
		proposeLate(t, leader)
		time.Sleep(2 * time.Second)
		c.Node(upgraded).Cluster.RequestSnapshot() // The next start does not apply the write again.
		time.Sleep(2 * time.Second)
		c.isolate(upgraded)
		view.Close()
		c.Stop(upgraded)
		notes, _ := filepath.Glob(filepath.Join(c.DataDir(upgraded).Database(), "*", "PURGE"))
		if len(notes) != 1 || os.Truncate(notes[0], 0) != nil || filesWithLateMark(string(c.DataDir(upgraded))) == nil {
			t.Fatalf("the member has the notes %v, and the bytes are in %v", notes, filesWithLateMark(dir))
		}
		c.Net.Heal()
		c.Start(upgraded)
		waitForErase(t, leader, id)
		if paths := filesWithLateMark(dir); paths != nil {
			t.Errorf("the erase is complete, and the bytes are in %v", paths)
		}
	})
}

func TestLateWritesCauseFewRoundsAndSpareEarlierErases(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		log, err := os.Create(filepath.Join(t.TempDir(), "log"))
		if err != nil {
			t.Fatal(err)
		}
		defer log.Close()
		c := New(t, Options{Dir: dir, OnDisk: true, Nodes: 1, Log: slog.New(slog.NewTextHandler(log, nil))})
		earlier := eraseUser(t, c, "")
		id, n := eraseUser(t, c, "&block=3600"), c.WaitLeader()
		for range 100 {
			proposeLate(t, n)
			if _, missing := eraseStatus(t, n, earlier); missing != nil {
				t.Fatalf("an erase from before the block waits for %v", missing)
			}
			time.Sleep(2 * time.Second)
		}
		waitForErase(t, n, id)
		lines, _ := os.ReadFile(log.Name())
		rounds := bytes.Count(lines, []byte("erased data removed")) - 2
		if paths := filesWithLateMark(dir); rounds > 7 || paths != nil {
			t.Errorf("after %d further rounds, the bytes are in %v", rounds, paths)
		}
	})
}

func TestALateWriteCountsUntilAStoppedMemberHasRemovedIt(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		c := New(t, Options{Dir: dir, OnDisk: true, EraseGrace: 5 * time.Second})
		id := eraseUser(t, c, "&block=3600")
		leader := c.WaitLeader()
		deleteFolder(t, leader, "prefix=users/5/&erase=true&block=3600")
		waitForErase(t, leader, "last")
		time.Sleep(5 * time.Second)
		asked, stopped := c.Others(leader.ID)[0], c.Others(leader.ID)[1]
		view, err := c.Node(stopped).View() // It holds up the round.
		if err != nil {
			t.Fatal(err)
		}
		proposeLate(t, leader)
		time.Sleep(time.Second)
		c.isolate(stopped)
		view.Close()
		c.Stop(stopped)
		for _, step := range []func(){
			func() {},
			func() { proposeLateTo(t, c.WaitLeader(), "users/5/log") },
			func() { c.Stop(asked); c.Start(asked) },
		} {
			step()
			time.Sleep(time.Minute) // The rounds of the others end without the member.
			for _, n := range c.Running() {
				if _, missing := eraseStatus(t, n, id); !slices.Equal(missing, []string{stopped}) {
					t.Fatalf("%s waits for %v, and the bytes are in %v", n.ID, missing, filesWithLateMark(dir))
				}
			}
		}
		c.Net.Heal()
		c.Start(stopped)
		waitForErase(t, c.Node(asked), id)
		if paths := filesWithLateMark(dir); paths != nil {
			t.Errorf("the erase is complete, and the bytes are in %v", paths)
		}
		time.Sleep(time.Minute)
		for _, n := range c.Running() {
			if notes := n.Engine.Reclaimer().LateWrites(); len(notes) > 0 {
				t.Errorf("%s keeps the notes %v", n.ID, notes)
			}
		}
	})
}

func TestLateWritesDoNotHoldUpALaterErase(t *testing.T) {
	tiers.Require(t, tiers.Release)
	inBubble(t, func(t *testing.T, dir string) {
		c := New(t, Options{Dir: dir, Nodes: 1})
		own, n := eraseUser(t, c, "&block=3600"), c.WaitLeader()
		keepWriting := func(seconds int) {
			for range seconds {
				time.Sleep(time.Second)
				proposeLate(t, n)
			}
		}
		keepWriting(90)
		deleteFolder(t, n, "prefix=users/5/&erase=true&block=3600")
		keepWriting(5)
		_, later := eraseStatus(t, n, "last")
		if _, missing := eraseStatus(t, n, own); missing == nil || later != nil {
			t.Errorf("the erase of the folder waits for %v, and a later one for %v", missing, later)
		}
	})
}
