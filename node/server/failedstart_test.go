package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/pflag"

	"mainstem/cluster/peer"
	"mainstem/node/settings"
	"mainstem/storage/datadir"
)

func TestOnlyAMemberWhoseDirectoryIsFreeAnnouncesAFailedStart(t *testing.T) {
	s, dir := newServer(Config{LogTo: io.Discard}), datadir.Dir(t.TempDir())
	s.cfg.Storage.DataDir, s.cfg.Cluster.Join = string(dir), []string{"127.0.0.1:1"}
	want := func(when string, want bool) {
		t.Helper()
		if got := s.mayBeMissed(); got != want {
			t.Errorf("%s: got %v, want %v", when, got, want)
		}
	}
	want("a new node", false)
	if err := datadir.SaveIdentity(vfs.Default, dir, datadir.Identity{NodeID: "a", ClusterID: "c", DirectoryID: "d"}); err != nil {
		t.Fatal(err)
	}
	want("a member", true)
	lock, err := datadir.LockDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	want("beside its running process", false)
	lock.Close()
	want("after that process", true)
	s.cfg.Cluster.Join = nil
	want("a single node", false)
}

// member is the cluster of the caller in a handshake.
type member struct{ peer.Membership }

func (member) ClusterID() string     { return "c" }
func (member) RefusedBy(_, _ string) {}

func TestAMemberLearnsWhyAStartHasFailed(t *testing.T) {
	dir := t.TempDir()
	id := datadir.Identity{NodeID: "a", ClusterID: "c", DirectoryID: "d"}
	if err := datadir.SaveIdentity(vfs.Default, datadir.Dir(dir), id); err != nil {
		t.Fatal(err)
	}
	listen := func() net.Listener {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	other := listen()
	defer other.Close()
	caller, err := peer.Listen(peer.Config{NodeID: "b", Network: peer.TCP{Bind: "127.0.0.1:0"}, Membership: member{}})
	if err != nil {
		t.Fatal(err)
	}
	defer caller.Close()
	for range 20 { // A starved machine can miss the second for which the port is open.
		free := listen()
		free.Close()
		c, err := settings.Load(settings.Serve, pflag.NewFlagSet("", pflag.ContinueOnError), []string{
			"DS_CLUSTER__NODE_ID=a", "DS_CLUSTER__JOIN=127.0.0.1:1", "DS_STORAGE__DATA_DIR=" + dir,
			"DS_SERVER__BIND_ADDRESS=" + other.Addr().String(), "DS_CLUSTER__PEER_ADDRESS=" + free.Addr().String()})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- Run(ctx, Config{Settings: c, LogTo: io.Discard}) }()
		hasLearned := false
		for !hasLearned && len(ended) == 0 {
			time.Sleep(10 * time.Millisecond)
			_, err := caller.Dial(ctx, peer.KindRPC, peer.Target{ID: "a", Addr: c.Peers.Addr})
			hasLearned = strings.Contains(fmt.Sprint(err), "address already in use")
		}
		cancel()
		if err := <-ended; !errors.Is(err, syscall.EADDRINUSE) {
			t.Fatalf("got %v, want the error of the port", err)
		}
		if hasLearned {
			return
		}
	}
	t.Fatal("no refusal has named the cause")
}
