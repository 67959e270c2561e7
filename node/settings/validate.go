package settings

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"mainstem/httpapi"
	"mainstem/httpapi/adminapi/wire"
	"mainstem/internal/bytesize"
	"mainstem/node/deliver"
)

// NodeIDForm is the form of a node ID. IDs are part of the gossip metadata, which is limited, and
// of log lines, metrics and file names.
var NodeIDForm = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)

// conflict is an error of validate that depends on the values of some settings.
type conflict struct {
	keys []string // or the beginnings of keys
	error
}

func (c conflict) Unwrap() error { return c.error }

// checkInto returns a function that appends a conflict of these settings to problems if a condition is false.
func checkInto(problems *[]error, keys ...string) func(ok bool, format string, args ...any) {
	return func(ok bool, format string, args ...any) {
		if !ok {
			*problems = append(*problems, conflict{keys, fmt.Errorf(format, args...)})
		}
	}
}

// validate checks conditions that concern several settings, or that depend on the command. Each
// error names the key and the flag.
func (c *Config) validate(command string) (problems []error) {
	check := checkInto(&problems, "http.stream_base_path")
	if err := (httpapi.Config{BasePath: c.HTTP.BasePath}).Validate(); err != nil {
		check(false, "http.stream_base_path (--stream-base-path): %w", err)
	}
	check(!strings.HasPrefix(wire.ChecksumPath, c.HTTP.BasePath+"/"),
		"http.stream_base_path (--stream-base-path): %s hides %s", c.HTTP.BasePath, wire.ChecksumPath)
	check = checkInto(&problems, "auth.api_key", "cluster.admin_token")
	check(c.Auth.APIKeys.Key == "" || c.Auth.APIKeys.Key != c.Auth.AdminToken,
		"auth.api_key: the key equals cluster.admin_token, which has no rights on streams; use two different texts")
	problems = append(problems, c.Auth.validateGrants()...)
	problems = append(problems, c.TLS.validate()...)
	problems = append(problems, c.Proxy.validate(c.TLS.Mode)...)
	problems = append(problems, c.validateRules()...)
	problems = append(problems, c.validateRaft()...)
	problems = append(problems, c.validateStorage(command)...)
	check = checkInto(&problems, "tier.url", "storage.mode", "storage.data_dir")
	check(c.Tier.URL == "" || !c.Storage.InMemory() && !c.Storage.Temporary,
		"tier.url (--tier-url): this node loses its data when it stops, and its objects would remain; "+
			"use a data directory, or remove the setting")
	check = checkInto(&problems, "webhooks.")
	check(len(c.Webhooks.Allow) <= deliver.TargetsMax,
		"webhooks.allow (--webhooks-allow): the list has more than %d entries; list networks instead of hosts",
		deliver.TargetsMax)
	check(len(c.Webhooks.KeyEncryptionKey) == 0 || c.Webhooks.KeyPath == "",
		"webhooks.key_encryption_key_file (--webhooks-key-encryption-key-file): webhooks.key_encryption_key is also set; "+
			"remove one of them")
	check = checkInto(&problems, "limits.max_in_flight_bytes", "limits.max_body_bytes")
	check(c.HTTP.InFlightBytesMax >= 2*c.HTTP.BodyBytesMax,
		"limits.max_in_flight_bytes (--max-in-flight-bytes): %s is less than twice limits.max_body_bytes, %s",
		bytesize.Format(c.HTTP.InFlightBytesMax), bytesize.Format(c.HTTP.BodyBytesMax))
	if command != Serve {
		return problems
	}
	if err := validateNodeID(c.nodeID()); err != nil {
		problems = append(problems, err)
	}
	return append(problems, c.validatePeers()...)
}

func (c *Config) validateRaft() (problems []error) {
	check, r := checkInto(&problems, "raft."), c.Cluster
	check(r.ElectionTimeout >= r.HeartbeatTimeout,
		"raft.election_timeout (--raft-election-timeout): %s is less than raft.heartbeat_timeout, %s",
		r.ElectionTimeout, r.HeartbeatTimeout)
	check(r.LeaderLeaseTimeout <= r.HeartbeatTimeout,
		"raft.leader_lease_timeout (--raft-leader-lease-timeout): %s is more than raft.heartbeat_timeout, %s",
		r.LeaderLeaseTimeout, r.HeartbeatTimeout)
	// The wait counts for the timeout of a write and for its lease.
	check(r.BatchGap <= time.Second, "raft.batch_gap (--raft-batch-gap): %s is more than 1s; use a few milliseconds", r.BatchGap)
	return problems
}

func (c *Config) validateStorage(command string) (problems []error) {
	check, soft, hard := checkInto(&problems, "storage.disk_"), c.Space.Soft, c.Space.Hard
	check(soft.Bytes == 0 || soft.Bytes >= hard.Bytes,
		"storage.disk_soft_free (--disk-soft-free): %s is less than storage.disk_hard_free, %s",
		bytesize.Format(soft.Bytes), bytesize.Format(hard.Bytes))
	check(soft.Percent == 0 || soft.Percent >= hard.Percent,
		"storage.disk_soft_free (--disk-soft-free): %g%% is less than storage.disk_hard_free, %g%%", soft.Percent, hard.Percent)
	check = checkInto(&problems, "storage.mode", "storage.data_dir")
	if !c.Storage.InMemory() {
		check(command != Serve || c.Storage.DataDir != "",
			"storage.data_dir (--data-dir): serve needs a directory for its data")
		return problems
	}
	// A member that loses its data at the end could vote twice, and acknowledged data could be
	// lost.
	check(len(c.Cluster.Join) == 0, "storage.mode (--storage-mode): memory supports only a single node; "+
		"remove this setting or cluster.join (--join)")
	check(c.Cluster.BootstrapExpect <= 1, "storage.mode (--storage-mode): memory supports only a single node; "+
		"remove this setting or cluster.bootstrap_expect (--bootstrap-expect)")
	check(!c.Cluster.ReadReplica, "storage.mode (--storage-mode): memory supports only a single node; "+
		"remove this setting or cluster.read_replica (--read-replica)")
	return problems
}

// validateDataDir checks that a node keeps its data if the operator has named a directory for it.
func (l *Loaded) validateDataDir() (problems []error) {
	check := checkInto(&problems, "storage.")
	if !l.Storage.InMemory() {
		check(!l.isEmpty(dataDirKey), "%s (%s): the value is empty; set a directory, or remove the setting",
			dataDirKey, l.emptyIn[dataDirKey])
		return problems
	}
	check(l.Storage.DataDir == "" || l.ranks[dataDirKey] <= max(l.ranks[storageModeKey], l.ranks[acidBackendKey]),
		"%s (%s): storage.mode is memory (%s), so the directory would stay empty and a restart would lose all streams; "+
			"remove one of the two, or confirm the mode with --storage-mode memory",
		dataDirKey, l.sources[dataDirKey], l.sources[storageModeKey])
	return problems
}

func validateNodeID(id string) error {
	switch {
	case id == "":
		return conflict{[]string{"cluster.node_id"},
			errors.New("cluster.node_id (--node-id): the setting is required, because this machine has no host name")}
	case !NodeIDForm.MatchString(id):
		return fmt.Errorf("cluster.node_id (--node-id): %q is not valid; use 1 to 64 letters, digits, dots, hyphens and "+
			"underscores, and begin with a letter or a digit", id)
	}
	return nil
}
