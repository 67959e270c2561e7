package cluster_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"mainstem/cluster"
	"mainstem/cluster/clustertest"
	"mainstem/cluster/peer"
)

func TestOnlyCallersWithTheJoinTokenLearnWhyAStartHasFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Of(t, 1, options())
		var failed cluster.Config
		failed.NodeID, failed.JoinKeys = "n2", joinKeys("right")
		var announcing sync.WaitGroup
		defer announcing.Wait()
		announcing.Go(func() { cluster.AnnounceFailedStart(t.Context(), failed, c.Net.Host("n2"), "the cause") })
		synctest.Wait()
		for token, keys := range map[string]peer.JoinKeys{"right": joinKeys("right"), "wrong": joinKeys("wrong"), "none": nil} {
			err := cluster.GreetNode(t.Context(), c.Net.Host(token), peer.Target{ID: "n2", Addr: clustertest.Addr("n2")}, token, "c", keys)
			if strings.Contains(fmt.Sprint(err), "the cause") != (token == "right") {
				t.Errorf("token %s: got %v", token, err)
			}
		}
	})
}
