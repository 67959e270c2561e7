package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"mainstem/node"
	"mainstem/node/deliver"
	"mainstem/storage/datadir"
	"mainstem/stream"
)

func TestFetchIsRefusedBelowItsFeatureLevel(t *testing.T) {
	cfg := node.Config{Dir: datadir.Dir(t.TempDir()), Webhooks: &deliver.Config{}}
	cfg.Cluster.MaxLevel = stream.FetchFeatureLevel - 1
	synctest.Test(t, func(t *testing.T) {
		m := &marker{t: t, node: openWith(t, cfg)}
		time.Sleep(5 * time.Second) // for the feature level
		const group = "__ds/subscriptions/g"
		m.call(503, "PUT", group, `{"type":"fetch","pattern":"a"}`)
		m.call(201, "PUT", group, `{"type":"pull-wake","pattern":"a","wake_stream":"wakes"}`)
		m.call(201, "PUT", "a", "[0,1]", "Content-Type", "application/json")
		m.call(503, "POST", group+"/fetch", `{"worker":"w"}`)
		m.call(503, "POST", group+"/skip", `{"stream":"a","offset":"index:1"}`)
		m.call(503, "POST", group+"/rewind", `{"all":true,"offset":"time:2000-01-01T00:00:00Z"}`)
		m.call(200, "POST", group+"/claim", `{"worker":"w"}`)
	})
}
