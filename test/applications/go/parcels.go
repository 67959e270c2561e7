package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"mainstem/client"
	"mainstem/test/applications/scenario"
)

// scan stores a parcel's status, and reports whether it was a duplicate.
func scan(c *client.Client, stream, status string) bool {
	ctx, name := context.Background(), "teams/"+stream
	_, _, err := c.Create(ctx, name, client.CreateOptions{ContentType: jsonType})
	scenario.Must(err)
	options := client.AppendOptions{ContentType: jsonType, ID: status}
	return scenario.Value(c.AppendWithInfo(ctx, name, []byte(strconv.Quote(status)), options)).Duplicate
}

func checkSharing(c *client.Client) {
	const parcels, workers = 6, 2
	got, want := map[string]string{}, map[string]string{}
	for parcel := range parcels {
		stream := fmt.Sprint("parcels/", parcel)
		scan(c, stream, "sent")
		scan(c, stream, "delivered")
		want["teams/"+stream] = "sent;delivered;"
	}
	scenario.Check("a second scan is a duplicate", scan(c, "parcels/0", "sent"), true)

	ctx, stop := context.WithCancel(context.Background())
	var idle, running sync.WaitGroup
	idle.Add(workers)
	notices := make(chan [2]string, 100)
	for range workers {
		begin := sync.OnceFunc(idle.Done)
		notify := func(_ context.Context, status string, info client.MessageInfo) error {
			begin()
			idle.Wait()
			notices <- [2]string{info.Stream, status}
			return nil
		}
		running.Go(func() {
			scenario.Must(client.Consume(ctx, c, "parcels", "teams/parcels/*", notify, client.ConsumeOptions{Shared: true, Concurrency: 2}))
		})
	}
	for range 2 * parcels {
		notice := <-notices
		got[notice[0]] += notice[1] + ";"
	}
	stop()
	running.Wait()
	scenario.Check("two workers share the parcels, and keep each in order", got, want)
}

func checkAttempts(c *client.Client) {
	scan(c, "attempts/1", "sent")
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	attempts := make(chan int, 100)
	notify := func(ctx context.Context, _ string, _ client.MessageInfo) error {
		attempts <- client.Attempt(ctx)
		switch client.Attempt(ctx) {
		case 1:
			return &client.RetryAfterError{Delay: time.Second, Err: errors.New("the gateway is busy")}
		case 2:
			<-ctx.Done()
			return ctx.Err()
		}
		stop()
		return nil
	}
	scenario.Must(client.Consume(ctx, c, "attempts", "teams/attempts/*", notify, client.ConsumeOptions{Shared: true, Timeout: time.Second}))
	scenario.Check("a chosen delay and a timeout count as attempts", []int{<-attempts, <-attempts, <-attempts}, []int{1, 2, 3})
}

func checkBatches(c *client.Client) {
	move(c, "archive/1", "a", "b", "c", "d")
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	var batches []string
	insertAll := func(_ context.Context, items []string, infos []client.MessageInfo) error {
		batches = append(batches, strings.Join(items, ""))
		if infos[len(infos)-1].UpToDate {
			stop()
		}
		return nil
	}
	scenario.Must(client.ConsumeBatches(ctx, c, "archive", "teams/archive/*", 2, insertAll, client.ConsumeOptions{Shared: true}))
	scenario.Check("batches have all items", batches, []string{"ab", "cd"})
}

// checkParcels sends each scan with an ID, and shared workers notify the recipients.
func checkParcels(c *client.Client) {
	checkSharing(c)
	checkAttempts(c)
	checkBatches(c)
}
