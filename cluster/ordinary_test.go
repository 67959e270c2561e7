package cluster_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/internal/conditions"
	"mainstem/internal/tasks"
)

// repeatUntilStop calls f with pauses until the result is called.
func repeatUntilStop(pause time.Duration, f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for tasks.Sleep(ctx, pause) == nil {
			f(ctx)
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

func TestOrdinaryEventsAreNoOutageAndLeaveTheClusterIdle(t *testing.T) {
	type event func(t *testing.T, c *clustertest.Cluster, d *disks, stop func(id string))
	for name, event := range map[string]event{
		"a rolling restart": func(t *testing.T, c *clustertest.Cluster, _ *disks, stop func(string)) {
			for _, id := range []string{"n1", "n2", "n3"} {
				if err := c.Node("replica").Transfer(t.Context(), id); err != nil {
					t.Error(err)
				}
				c.Node(id).Drain(t.Context())
				time.Sleep(10 * time.Second) // for the clients to leave
				stop(id)
				c.Start(id, 3)
				c.WaitReady()
				time.Sleep(3 * time.Second)
			}
		},
		"an election": func(_ *testing.T, c *clustertest.Cluster, _ *disks, stop func(string)) {
			id := c.WaitLeader().ID
			c.Net.Isolate(id, c.IDs()...)
			stop(id)
		},
		"a full disk": func(t *testing.T, c *clustertest.Cluster, d *disks, _ func(string)) {
			d.set(c.WaitLeader(), true)
			time.Sleep(15 * time.Second)
			wantRefused(t, c.Node("replica"), c.WaitLeader().ID)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var d disks
				o, stops := d.options(), map[string]func(){}
				withDisks := o.Config
				o.Config = func(id string, cfg *cluster.Config) {
					withDisks(id, cfg)
					list := conditions.New(conditions.Config{NodeID: id})
					cfg.Conditions, cfg.ReadReplica = list, id == "replica"
					stops[id] = repeatUntilStop(time.Second, func(context.Context) {
						list.Check()
						for _, got := range list.Current() {
							if got.Kind == conditions.WritesFail.Name {
								t.Errorf("%s: got %+v", id, got)
							}
						}
					})
				}
				c := clustertest.Of(t, 3, o)
				replica := c.Start("replica", 1, "n1")
				c.WaitReady()
				stopClient := repeatUntilStop(100*time.Millisecond, func(ctx context.Context) {
					ctx, cancel := context.WithTimeout(ctx, time.Millisecond) // The client gives up early.
					defer cancel()
					_, _ = replica.Submit(ctx, command("x"))
				})
				time.Sleep(time.Second)
				event(t, c, &d, func(id string) {
					stops[id]() // as in package node
					c.Stop(id)
				})
				stopClient()
				time.Sleep(10 * time.Second)
				before := replica.Group().Status()
				time.Sleep(20 * time.Second)
				if after := replica.Group().Status(); after.LastIndex != before.LastIndex || after.WritesFail {
					t.Errorf("the idle cluster has changed from %+v to %+v", before, after)
				}
				for _, stop := range stops {
					stop()
				}
			})
		})
	}
}
