package cluster_test

import (
	"fmt"
	"log/slog"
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
			caller, err := peer.Listen(peer.Config{NodeID: token, Network: c.Net.Host(token), JoinKeys: keys,
				Membership: cluster.MemberOf("c"), Log: slog.New(slog.DiscardHandler)})
			if err != nil {
				t.Fatal(err)
			}
			_, err = caller.Dial(t.Context(), peer.KindRPC, peer.Target{ID: "n2", Addr: clustertest.Addr("n2")})
			caller.Close()
			if strings.Contains(fmt.Sprint(err), "the cause") != (token == "right") {
				t.Errorf("token %s: got %v", token, err)
			}
		}
	})
}
