package bench

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"mainstem/test/harness"
)

// This file starts the clusters with delays. In each, the leader is the last node of running.writes.

// installed returns the path of a program that setup.sh builds.
func installed(t *testing.T, name string) string {
	path := filepath.Join(harness.Root(t), "bin", "bench", name)
	if _, err := os.Stat(path); err != nil {
		t.Skipf("%s is missing; run test/bench/setup.sh", name)
	}
	return path
}

func newDelayed(t *testing.T) running {
	before := debug.SetGCPercent(1000) // The relays allocate each packet, and a collection would hold them up.
	t.Cleanup(func() { debug.SetGCPercent(before) })
	r := running{delays: &delays{}}
	delayFsyncs(t, &r.delays.fsync)
	return r
}

// startDelayed starts three nodes of Mainstem. An empty program means harness.Binary.
func startDelayed(t *testing.T, program string, withKey bool) running {
	r, args := newDelayed(t), append(quiet(), "--advertise-host", relayHost)
	if withKey {
		var entry string
		r.token, entry = newKey(t, "read,append,create,subscribe", "orders/*")
		args = append(args, "--auth-keys", writeFile(t, t.TempDir(), "keys.toml", entry))
	}
	c := harness.NewCluster(t, 3)
	for i, n := range c.Nodes {
		admin := harness.FreeAddr(t)
		n.Program, n.Args = program, slices.Concat(args, []string{"--admin-addr", admin})
		n.GossipAddr = onRelayHost(n.GossipAddr) // Gossip carries no appends, and has no relay.
		n.Join[i] = n.GossipAddr                 // All nodes share this list.
		delayLink(t, n.PeerAddr, &r.delays.oneWay)
		r.writes, r.nodes = append(r.writes, n.URL()+base), append(r.nodes, node{"http://" + admin, n.Dir})
	}
	r.launch(t, c)
	return r
}

// leaderOf returns the index of the leader in r.nodes.
func leaderOf(t *testing.T, r running) (leader int) {
	harness.Eventually(t, startTimeout, "a leader", func() error {
		leader = slices.IndexFunc(r.nodes, func(n node) bool { return metricSum(t, n, "mainstem_raft_is_leader") == 1 })
		if leader < 0 {
			return errors.New("no node is the leader")
		}
		return nil
	})
	return leader
}

const natsSettings = `server_name: n%d
listen: %q
jetstream {
  store_dir: %q
  %s
}
cluster { name: bench, listen: %q, advertise: %q, routes: ["nats://%s"] }
`

// natsStarter returns how to start NATS with delays, a setting of JetStream, and a number of replicated streams.
func natsStarter(setting string, streams int) startFunc {
	return func(t *testing.T) running { return startNATS(t, newDelayed(t), setting, streams) }
}

func startNATS(t *testing.T, r running, setting string, streams int) running {
	r.loadFlags = []string{fmt.Sprint("-nats-streams=", streams)}
	return startRival(t, r, "nats", "nats-server", func(i int, dir, addr, peer string, relays []string) []string {
		routes := strings.Join(slices.Delete(slices.Clone(relays), i, i+1), `", "nats://`)
		return []string{"-c", writeFile(t, dir, "nats.conf", fmt.Sprintf(natsSettings, i, addr, dir, setting, peer, relays[i], routes))}
	})
}

func startEtcd(t *testing.T) running {
	return startRival(t, newDelayed(t), "etcd", "etcd", func(i int, dir, addr, peer string, relays []string) []string {
		return []string{"--name", fmt.Sprint("n", i), "--data-dir", dir, "--log-level", "error",
			"--listen-client-urls", "http://" + addr, "--advertise-client-urls", "http://" + addr,
			"--listen-peer-urls", "http://" + peer, "--initial-advertise-peer-urls", "http://" + relays[i],
			"--initial-cluster", fmt.Sprintf("n0=http://%s,n1=http://%s,n2=http://%s", relays[0], relays[1], relays[2])}
	})
}

// rivalArgs returns the arguments of node i. It listens for clients on addr, and for other nodes on peer, behind relays[i].
type rivalArgs func(i int, dir, addr, peer string, relays []string) []string

// startRival adds three nodes to r. If r has no delays, they connect directly.
func startRival(t *testing.T, r running, scheme, program string, args rivalArgs) running {
	peers := []string{harness.FreeAddr(t), harness.FreeAddr(t), harness.FreeAddr(t)}
	relays := slices.Clone(peers)
	if r.delays != nil {
		for i, peer := range peers {
			relays[i] = delayLink(t, peer, &r.delays.oneWay)
		}
	}
	for i, peer := range peers {
		addr, dir := harness.FreeAddr(t), harness.Dir(t)
		p := startProgram(t, program, installed(t, program), args(i, dir, addr, peer, relays)...)
		r.rivalDirs = append(r.rivalDirs, dir)
		r.writes, r.pids = append(r.writes, scheme+"://"+addr), append(r.pids, p.Pid())
	}
	if err := loadCommand(t, r, "-prepare").Run(); err != nil {
		t.Fatalf("prepare %s: %v", program, err)
	}
	return r
}

// loadCommand returns a command that runs the program in the folder load against a cluster.
func loadCommand(t *testing.T, s running, flags ...string) *exec.Cmd {
	args := slices.Concat(s.loadFlags, flags, []string{"-token=" + s.token}, s.writes)
	cmd := exec.CommandContext(t.Context(), installed(t, "load"), args...)
	cmd.Stderr = os.Stderr
	return cmd
}
