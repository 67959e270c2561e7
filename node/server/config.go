package server

import (
	"context"
	"errors"
	"net"

	"mainstem/cluster/doctor/exposure"
	"mainstem/httpapi/adminapi"
	"mainstem/httpapi/adminapi/wire"
	"mainstem/httpapi/overview"
	"mainstem/node"
	"mainstem/storage/datadir"
)

// This file adds to the Config structs from package settings what only a running server has, such
// as listeners and credentials.

// nodeConfig returns the configuration of the node. dir is "" for a node in memory.
func (s *server) nodeConfig(dir datadir.Dir) node.Config {
	c := s.cfg.Config
	c.Cluster.Version = s.version
	c.Cluster.AdvertisePeer = c.Peers.Advertised(s.ports.peers.Addr())
	c.Cluster.AdvertiseHTTP = c.Peers.Advertised(s.ports.clients.listener.Addr())
	c.Cluster.AdminToken = &s.credentials.adminToken
	c.Cluster.JoinKeys = s.credentials.joinTokens.peerKeys
	c.Cluster.RefusePeers, c.Cluster.Stop = c.RefusesPeers(), s.refuse
	c.Cluster.Describe = s.describe
	c.Cluster.KeyDigests = s.credentials.clients.Digests
	c.HTTP.Gate = gate{s}
	c.HTTP.DeliveryErrors = func(ctx context.Context) map[uint64]string { return s.overview.DeliveryErrors(ctx) }
	c.HTTP.ListingSecret = s.credentials.sharedSecret()
	c.HTTP.ConnectionsMax, c.Database.OpenTablesMax = s.connectionsMax(), s.tablesMax()
	c.HTTP.AsyncConns, c.HTTP.HasOwnPort = s.asyncConns(), true
	if s.credentials.clients.Required() {
		c.HTTP.Authenticator = s.credentials.clients
	}
	c.Webhooks.KeyEncryptionKey = s.credentials.webhookKey
	return node.Config{
		ID: c.Cluster.NodeID, Dir: dir,
		Database: c.Database, RaftLog: c.RaftLog, Space: &c.Space, Machine: c.Machine, Scrub: &c.Scrub,
		Compaction: c.Compaction, Cluster: c.Cluster, Webhooks: &c.Webhooks.Config, HTTP: c.HTTP,
		Tier: c.Tier.Config, EraseGrace: c.Storage.EraseGrace,
		Environment: node.Environment{
			Network: s.peerNetwork(), Discovery: s.ports.discovery, Fatal: s.exit, Progress: s.startup,
			Log: s.log, Metrics: s.metrics, Tracer: s.tracer, Conditions: s.conditions,
		},
	}
}

// describe responds to the overview of another member, which can ask before this node has started.
func (s *server) describe(ctx context.Context, topic string) ([]byte, error) {
	if !s.startup.isFinished() {
		return nil, errors.New("the node is starting")
	}
	return s.overview.Describe(ctx, topic)
}

// adminConfig returns the configuration of the complete admin API.
func (s *server) adminConfig() adminapi.Config {
	return adminapi.Config{
		Guard: s.guard(), Origins: s.cfg.HTTP.CORSOrigins,
		Health: s.node, Cluster: s.node.Cluster, Replica: s.node, WebhookKeys: s.node.Webhooks, Overview: s.overview,
		Diagnosis: s.diagnosis(), Metrics: s.metrics, Log: s.log,
		Tier: s.node.Tier, TierLog: s.node.Tier, LogTime: s.node, Conditions: s.conditions,
	}
}

func (s *server) overviewConfig() overview.Config {
	diagnosis := s.diagnosis()
	c := overview.Config{
		Settings: diagnosis.CurrentConfig, RecentLog: diagnosis.WholeLog, JoinFlags: s.joinFlags(),
		NodeID: s.cfg.Cluster.NodeID, Cluster: s.node.Cluster, Metrics: s.metrics, Vitals: s.node.Vitals,
		CountStreams: s.node.Engine.CountStreams, LastBackup: s.node.LastBackup,
		DeliveryErrors: s.node.Webhooks.LastErrors, EachSubscription: s.node.Machine.EachSubscription,
		Groups:        s.node.Machine,
		LeaderChanged: func() <-chan struct{} { return s.node.Cluster.Group().Leader().Changed },
	}
	if _, port, err := net.SplitHostPort(s.cfg.Peers.GossipAddr); err == nil && s.cfg.RefusesPeers() == nil {
		c.JoinAddress = net.JoinHostPort(s.cfg.Peers.Host(), port)
	}
	return c
}

func (s *server) guard() adminapi.Guard {
	return adminapi.Guard{Clients: s.credentials.clients, Token: &s.credentials.adminToken, NodeID: s.cfg.Cluster.NodeID}
}

// joinFlags returns the flags with which a new node admits clients and members like this one. Without access
// control, everyone can read them, so they then contain no value of a setting.
func (s *server) joinFlags() []string {
	if exposure.HasAccessControl(wire.SettingValues(s.cfg.Redacted())) {
		return s.cfg.FlagsOf("auth.", "http.cors_origins", "transport.mode", "transport.tls.", "cluster.tls.",
			"cluster.join_token_file")
	}
	var flags []string
	if s.cfg.Peers.JoinTokenFile != "" {
		flags = append(flags, "--join-token-file=join-token")
	}
	if s.cfg.Auth.AllowAnonymous {
		flags = append(flags, "--allow-anonymous")
	}
	return flags
}

func (s *server) diagnosis() *adminapi.Diagnosis {
	c := s.cfg
	return &adminapi.Diagnosis{
		Config: wire.Config{NodeID: c.Cluster.NodeID, Version: s.version, Profile: c.Profile, Settings: c.Redacted()},
		Log:    s.recent, Secrets: c.Redactor(), KeyDigests: s.credentials.clients.Digests,
	}
}
