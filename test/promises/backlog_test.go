package promises

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path"
	"reflect"
	"sync"

	"mainstem/client"
	"mainstem/test/harness"
)

// backlogStreams exceeds the default concurrency of a consumer.
const backlogStreams = 20

// backlog returns the folder of the backlog, and the names of its two subscriptions. The folder is beside the
// dataset, because retries change the subscriptions while no client writes.
func (d *dataset) backlog() (folder, consumer, webhook string) {
	return d.prefix + "-backlog", d.prefix + "-consumer", d.prefix + "-webhook"
}

func subscriptionPath(name string) string { return harness.StreamPath("__ds/subscriptions/" + name) }

// storeBacklog leaves a stopped consumer and a failing webhook with pending messages. It uses each command of feature
// level 11: a subscription from the start, a rewind of all cursors, a skip and a new URL.
func storeBacklog(d *dataset) {
	folder, consumer, webhook := d.backlog()
	streams := &dataset{t: d.t, prefix: folder, node: d.node, client: d.client}
	var afterFirst []string
	for i := range backlogStreams {
		afterFirst = append(afterFirst, streams.send(201, "PUT", fmt.Sprint(i), asJSON, "[0,1]"))
	}
	down := httptest.NewServer(http.NotFoundHandler())
	d.t.Cleanup(down.Close)
	d.request(201, "PUT", harness.StreamPath("_wakes/"+consumer), asJSON+"Stream-Retention-Bytes 65536", "")
	d.request(201, "PUT", subscriptionPath(consumer), asJSON,
		fmt.Sprintf(`{"type":"pull-wake","pattern":"%s/*","wake_stream":"_wakes/%s","from":"start"}`, folder, consumer))
	d.request(201, "PUT", subscriptionPath(webhook), asJSON,
		fmt.Sprintf(`{"type":"webhook","pattern":"%s/*","webhook":{"url":%q}}`, folder, down.URL))
	d.request(204, "POST", subscriptionPath(webhook)+"/webhook", asJSON, fmt.Sprintf(`{"url":"%s/moved"}`, down.URL))
	d.request(204, "POST", subscriptionPath(webhook)+"/rewind", asJSON, `{"all":true}`)
	for _, stream := range []string{"0", "1"} {
		streams.send(204, "POST", stream, asJSON, "2")
	}
	streams.claim(subscriptionPath(consumer), "0")(afterFirst[0], true)
	d.request(200, "POST", subscriptionPath(webhook)+"/skip", asJSON,
		fmt.Sprintf(`{"stream":%q,"offset":%q}`, streams.name("0"), afterFirst[0]))
	d.awaitFact(question{method: "GET", path: subscriptionPath(webhook)}, ".status", `"failed"`)
}

// resumeBacklog checks that both subscriptions deliver their pending messages in order, and no others.
func resumeBacklog(d *dataset) {
	folder, consumer, webhook := d.backlog()
	c, err := client.New(client.Config{URL: d.node.URL() + "/v1/stream"})
	must(d.t, err)
	defer c.Close()
	var pulled, pushed inbox

	ctx, stop := context.WithCancel(d.t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() {
		if err := client.Consume(ctx, c, consumer, folder+"/*", pulled.add, client.ConsumeOptions{}); err != nil {
			d.t.Errorf("consume %s: %v", consumer, err)
		}
	})

	route, err := client.Webhook(c, webhook, pushed.add, client.WebhookOptions{})
	must(d.t, err)
	listener, err := net.Listen("tcp", cmp.Or(d.hookAddr, "127.0.0.1:0"))
	must(d.t, err)
	receiver := &httptest.Server{Listener: listener, Config: &http.Server{Handler: route}}
	receiver.Start()
	defer receiver.Close()
	d.request(204, "POST", subscriptionPath(webhook)+"/webhook", asJSON, fmt.Sprintf(`{"url":%q}`, receiver.URL))

	harness.Eventually(d.t, settleTimeout, "the backlog of "+consumer, pulled.hasBacklog)
	harness.Eventually(d.t, settleTimeout, "the backlog of "+webhook, pushed.hasBacklog)
}

// inbox has the messages of each stream, without redeliveries.
type inbox struct {
	mu       sync.Mutex
	keys     map[string]bool
	messages map[string][]int
}

func (b *inbox) add(_ context.Context, message int, info client.MessageInfo) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.keys == nil {
		b.keys, b.messages = map[string]bool{}, map[string][]int{}
	}
	if stream := path.Base(info.Stream); !b.keys[info.Key] {
		b.keys[info.Key] = true
		b.messages[stream] = append(b.messages[stream], message)
	}
	return nil
}

func (b *inbox) hasBacklog() error {
	want := map[string][]int{"0": {2}, "1": {0, 1, 2}}
	for i := len(want); i < backlogStreams; i++ {
		want[fmt.Sprint(i)] = []int{0, 1}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if !reflect.DeepEqual(b.messages, want) {
		return fmt.Errorf("got %v, want %v", b.messages, want)
	}
	return nil
}
