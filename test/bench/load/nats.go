package main

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// natsClient stores each stream of the load as a subject. A shard is a JetStream stream, and thus one Raft group.
type natsClient struct{ js jetstream.JetStream }

func dialNATS(addr string) client {
	var conn *nats.Conn
	check("connect to NATS", retry(func() (err error) {
		conn, err = nats.Connect(addr, nats.NoReconnect(), nats.Timeout(requestTimeout))
		return err
	}))
	js, err := jetstream.New(conn)
	check("connect to JetStream", err)
	return natsClient{js}
}

func shardName(shard int) string { return fmt.Sprint("orders", shard) }

func shardConfig(shard int) jetstream.StreamConfig {
	return jetstream.StreamConfig{Name: shardName(shard), Subjects: []string{shardName(shard) + ".>"}, Replicas: flag.NArg()}
}

// shardOf spreads the writers of each node over all shards.
func shardOf(stream int) string { return shardName(stream / flag.NArg() % *natsStreams) }

// subjectOf also names the worker, if there are several.
func subjectOf(stream int) string {
	if *workers > 1 {
		return fmt.Sprint(shardOf(stream), ".", stream%*workers, ".", idOf(stream))
	}
	return shardOf(stream) + "." + idOf(stream)
}

// prepare creates the shards, and spreads their leaders over the nodes n0, n1 and so on, beginning with the last.
func (c natsClient) prepare(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond) // Without a leader, NATS does not reply.
	defer cancel()
	nodes := flag.NArg()
	for shard := range *natsStreams {
		name, leader := shardName(shard), fmt.Sprint("n", nodes-1-shard%nodes)
		s, err := c.js.CreateStream(ctx, shardConfig(shard))
		if err != nil {
			return err
		}
		info, err := s.Info(ctx)
		if err != nil {
			return err
		}
		if info.Cluster.Leader != leader {
			request := fmt.Appendf(nil, `{"placement":{"preferred":%q}}`, leader)
			if _, err := c.js.Conn().RequestWithContext(ctx, "$JS.API.STREAM.LEADER.STEPDOWN."+name, request); err != nil {
				return err
			}
			return fmt.Errorf("the leader of %s is %q, want %s", name, info.Cluster.Leader, leader)
		}
	}
	return nil
}

// create sets the limits of all subjects along with the first one. NATS can limit a subject's messages, but not its bytes.
func (c natsClient) create(ctx context.Context, stream int) error {
	if stream > 0 || *retainBytes == 0 && *retainAge == 0 {
		return nil
	}
	for shard := range *natsStreams {
		config := shardConfig(shard)
		config.MaxAge, config.MaxMsgsPerSubject = *retainAge, int64(*retainBytes / *size)
		if *ids {
			config.Duplicates = *retainAge // NATS allows no longer window.
		}
		if _, err := c.js.UpdateStream(ctx, config); err != nil {
			return err
		}
	}
	return nil
}

func (c natsClient) append(ctx context.Context, stream int, message []byte) error {
	var options []jetstream.PublishOpt
	if *ids {
		options = append(options, jetstream.WithMsgID(rand.Text()))
	}
	ack, err := c.js.Publish(ctx, subjectOf(stream), message, options...)
	if err == nil && ack.Duplicate {
		return errors.New("a new ID counts as a duplicate")
	}
	return err
}

// consume serves only the first shard.
func (c natsClient) consume(ctx context.Context, worker int, handle func(head)) error {
	config := jetstream.ConsumerConfig{Durable: fmt.Sprint("worker", worker), AckPolicy: jetstream.AckExplicitPolicy, MaxAckPending: backlogMax}
	if *workers > 1 {
		config.FilterSubject = fmt.Sprint(shardName(0), ".", worker, ".*")
	}
	consumer, err := c.js.CreateConsumer(ctx, shardName(0), config)
	if err != nil {
		return err
	}
	_, err = consumer.Consume(func(m jetstream.Msg) {
		handle(decodeHead(m.Data()))
		_ = m.Ack() // A lost ack causes a repetition.
	}, jetstream.PullMaxMessages(1000), jetstream.PullHeartbeat(time.Second)) // A missing heartbeat repeats a lost request.
	return err
}

func (c natsClient) follow(ctx context.Context, stream int, got func([]byte)) error {
	config := jetstream.OrderedConsumerConfig{FilterSubjects: []string{subjectOf(stream)}}
	return retry(func() error { // A new cluster sometimes leaves this request unanswered.
		consumer, err := c.js.OrderedConsumer(ctx, shardOf(stream), config)
		if err == nil {
			_, err = consumer.Consume(func(m jetstream.Msg) { got(m.Data()) })
		}
		return err
	})
}

func (c natsClient) read(ctx context.Context, _ []int, got func([]byte)) error {
	for shard := range *natsStreams {
		if err := c.readShard(ctx, shardName(shard), got); err != nil {
			return err
		}
	}
	return nil
}

func (c natsClient) readShard(ctx context.Context, name string, got func([]byte)) error {
	s, err := c.js.Stream(ctx, name)
	if err != nil {
		return err
	}
	consumer, err := s.OrderedConsumer(ctx, jetstream.OrderedConsumerConfig{})
	if err != nil {
		return err
	}
	stored, err := consumer.Messages()
	if err != nil {
		return err
	}
	defer stored.Stop()
	for range s.CachedInfo().State.Msgs {
		m, err := stored.Next(jetstream.NextContext(ctx))
		if err != nil {
			return err
		}
		got(m.Data())
	}
	return nil
}
