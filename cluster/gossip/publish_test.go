package gossip

import (
	"slices"
	"testing"
)

// A broadcast can get lost, so seek exchanges the state with each live node after a change.
func TestEachChangeOfTheMetadataCausesOneStateExchange(t *testing.T) {
	d, err := Open(Config{NodeID: "a", Bind: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.Close() })
	d.nodes["b"] = Node{NodeID: "b", GossipAddr: "127.0.0.1:2"}
	d.AddSeeds([]string{"127.0.0.1:2", "127.0.0.1:3"})
	for _, version := range []string{"first", "second"} {
		if err := d.Publish(Node{NodeID: "a", Version: version}); err != nil {
			t.Fatal(err)
		}
		for _, want := range [][]string{{"127.0.0.1:2", "127.0.0.1:3"}, {"127.0.0.1:3"}} {
			if got := d.toContact(); !slices.Equal(got, want) {
				t.Errorf("after the %s change: got %v, want %v", version, got, want)
			}
		}
	}
}
