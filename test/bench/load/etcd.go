package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"

	etcd "go.etcd.io/etcd/client/v3"
)

// etcdClient stores each message under its own key, with its stream as the prefix.
type etcdClient struct{ *etcd.Client }

func dialEtcd(addr string) client {
	check("wait for etcd", retry(func() error { // After a refused connection, gRPC would back off for a second.
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			return err
		}
		return conn.Close()
	}))
	c, err := etcd.New(etcd.Config{Endpoints: []string{addr}})
	check("connect to etcd", err)
	return etcdClient{c}
}

func prefixOf(stream int) string { return fmt.Sprint("orders/", stream, "/") }

// prepare moves the leadership to the node of this client.
func (c etcdClient) prepare(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	own, err := c.Status(ctx, c.Endpoints()[0])
	if err != nil || own.Leader == own.Header.MemberId {
		return err
	}
	for n := range flag.NArg() {
		other := dial(n, false).(etcdClient)
		defer other.Close()
		if status, err := other.Status(ctx, other.Endpoints()[0]); err == nil && status.Header.MemberId == own.Leader {
			_, err = other.MoveLeader(ctx, own.Header.MemberId)
			return err
		}
	}
	return errors.New("there is no leader")
}

// create only opens the connection, which the client would otherwise do in the first append.
func (c etcdClient) create(ctx context.Context, stream int) error {
	_, err := c.Get(ctx, prefixOf(stream), etcd.WithSerializable())
	return err
}

func (c etcdClient) append(ctx context.Context, stream int, message []byte) error {
	_, err := c.Put(ctx, prefixOf(stream)+string(message[:idBytes]), string(message))
	return err
}

func (c etcdClient) follow(ctx context.Context, stream int, got func([]byte)) error {
	changes := c.Watch(ctx, prefixOf(stream), etcd.WithPrefix(), etcd.WithCreatedNotify())
	created := <-changes
	go func() {
		for change := range changes {
			for _, event := range change.Events {
				got(event.Kv.Value)
			}
		}
	}()
	return created.Err()
}

func (c etcdClient) read(ctx context.Context, _ []int, got func([]byte)) error {
	stored, err := c.Get(ctx, "orders/", etcd.WithPrefix(), etcd.WithSort(etcd.SortByModRevision, etcd.SortAscend))
	if err != nil {
		return err
	}
	for _, pair := range stored.Kvs {
		got(pair.Value)
	}
	return nil
}
