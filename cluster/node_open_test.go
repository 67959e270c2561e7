package cluster_test

import (
	"testing"
	"testing/synctest"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/cluster/gossip"
)

type closeCounter struct {
	gossip.Disabled
	closes int
}

func (c *closeCounter) Close() error {
	c.closes++
	return nil
}

func TestFailedOpenClosesTheDiscovery(t *testing.T) {
	var discovery closeCounter
	if _, err := cluster.Open(cluster.Config{}, nil, cluster.Stores{}, nil, &discovery); err == nil || discovery.closes != 1 {
		t.Fatalf("got error %v and %d calls of Close, want an error and one call", err, discovery.closes)
	}
}

func TestAMemberPublishesOnlyAfterTheStartOfItsDiscovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 3, options())
		c.Stop("n1")
		var during []gossip.Node
		c.Gossip.DuringStart = func(d *clustertest.Discovery) {
			synctest.Wait()
			during = append(during, d.Published())
		}
		c.Start("n1", 3)
		if len(during) != 1 || during[0] != (gossip.Node{}) {
			t.Fatalf("got %+v during the start, want one empty value", during)
		}
	})
}
