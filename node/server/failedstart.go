package server

import (
	"context"
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/cluster"
	"mainstem/cluster/peer"
	"mainstem/storage/datadir"
)

// announceFailedStart tells the other members why this node has not started, if it has the credentials and the port for that.
// Call it after the close. It changes no file.
func (s *server) announceFailedStart(ctx context.Context, failure error) {
	if s.credentials == nil || !s.mayBeMissed() {
		return
	}
	cfg := s.cfg.Cluster
	cfg.JoinKeys = s.credentials.joinTokens.peerKeys
	var network peer.Network = peer.TCP{Bind: s.cfg.Peers.Bind(s.cfg.Peers.Addr)}
	if s.credentials.peerTLS != nil {
		network = s.credentials.peerTLS.Wrap(network)
	}
	cluster.AnnounceFailedStart(ctx, cfg, network, s.cfg.Redactor().Replace(failure.Error()))
}

// mayBeMissed reports whether other members may be waiting for this node. They are not if another process has its data directory.
func (s *server) mayBeMissed() bool {
	if s.cfg.Storage.InMemory() || s.cfg.Storage.Temporary || len(s.cfg.Cluster.Join) == 0 && !s.cfg.Peers.Authenticated() {
		return false
	}
	dir := datadir.Dir(s.cfg.Storage.DataDir)
	if id, _, err := datadir.ReadIdentity(vfs.Default, dir); err == nil && id.ClusterID == "" {
		return false
	}
	lock, err := datadir.LockDirToRead(dir)
	if err != nil {
		return !errors.Is(err, datadir.ErrInUse)
	}
	return lock.Close() == nil
}
