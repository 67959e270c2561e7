package consensus

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"mainstem/internal/loglimit"
)

// repeatInterval is the time between two equal warnings or errors of raft. Raft repeats
// some messages with every failed heartbeat.
const repeatInterval = time.Minute

// levelsMax lowers the level of messages that need less attention than raft assumes.
var levelsMax = map[string]slog.Level{
	// A follower rejects a commit notification that arrives before the entry.
	"failed to get previous log":      slog.LevelDebug,
	"previous log term mis-match":     slog.LevelDebug,
	"skipping application of old log": slog.LevelDebug,

	// One of the two nodes has closed a connection.
	"failed to accept connection":                slog.LevelDebug,
	"failed to decode incoming command":          slog.LevelDebug,
	"failed to flush response":                   slog.LevelDebug,
	"aborting pipeline replication":              slog.LevelDebug,
	"pipelining replication":                     slog.LevelDebug,
	"appendEntries rejected, sending older logs": slog.LevelDebug,

	// Group logs that the leader was lost, and warns if there is no new one.
	"failed to contact quorum of nodes, stepping down":         slog.LevelInfo,
	"Election timeout reached, restarting election":            slog.LevelDebug,
	"entering candidate state":                                 slog.LevelDebug,
	"pre-vote campaign failed, waiting for election timeout":   slog.LevelDebug,
	"no known peers, aborting election":                        slog.LevelDebug,
	"not part of stable configuration, aborting election":      slog.LevelDebug,
	"heartbeat timeout reached, starting election":             slog.LevelInfo,
	"unable to get address for server, using fallback address": slog.LevelDebug,

	// Package cluster logs a warning about an unreachable member, unless the member has announced
	// that it stops.
	"failed to heartbeat to":                    slog.LevelDebug,
	"failed to contact":                         slog.LevelDebug,
	"failed to appendEntries to":                slog.LevelInfo,
	"failed to pipeline appendEntries":          slog.LevelDebug,
	"failed to start pipeline replication to":   slog.LevelDebug,
	"failed to make requestVote RPC":            slog.LevelDebug,
	"failed to send snapshot to":                slog.LevelWarn,
	"peer has newer term, stopping replication": slog.LevelInfo,

	// A read replica never starts an election.
	"heartbeat timeout reached, not part of a stable configuration or a non-voter, not triggering a leader election": slog.LevelInfo,

	// These are normal when the leadership changes.
	"rejecting vote request since our last term is greater":      slog.LevelInfo,
	"rejecting vote request since our last index is greater":     slog.LevelInfo,
	"rejecting vote request since we have a leader":              slog.LevelInfo,
	"rejecting pre-vote request since our last term is greater":  slog.LevelInfo,
	"rejecting pre-vote request since our last index is greater": slog.LevelInfo,
	"rejecting pre-vote request since we have a leader":          slog.LevelInfo,
}

// raftLogger writes the messages of raft to a slog.Logger.
type raftLogger struct {
	log      *slog.Logger
	warnings loglimit.Limiter
}

// newRaftLogger returns a logger for raft that writes to log.
func newRaftLogger(log *slog.Logger) hclog.Logger {
	level := hclog.Info
	if log.Enabled(context.Background(), slog.LevelDebug) {
		level = hclog.Debug
	}
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Name: "raft", Level: level, Output: io.Discard})
	l.RegisterSink(&raftLogger{log: log.With("part", "raft"), warnings: loglimit.Limiter{Interval: repeatInterval}})
	return l
}

// Accept implements hclog.SinkAdapter.
func (r *raftLogger) Accept(_ string, level hclog.Level, msg string, args ...any) {
	to := slog.LevelDebug
	switch level {
	case hclog.Warn:
		to = slog.LevelWarn
	case hclog.Error:
		to = slog.LevelError
	case hclog.Info:
		to = slog.LevelInfo
	}
	if lower, ok := levelsMax[msg]; ok {
		to = min(to, lower)
	}
	if slices.Contains(args, any(raft.ErrNothingNewToSnapshot)) {
		to = slog.LevelDebug // normal after the node has received a snapshot
	}
	if level >= hclog.Warn && to > slog.LevelDebug && !r.warnings.Allow(msg) {
		to = slog.LevelDebug
	}
	if !r.log.Enabled(context.Background(), to) {
		return
	}
	for i, a := range args {
		if f, ok := a.(hclog.Format); ok && len(f) > 0 {
			args[i] = fmt.Sprintf(fmt.Sprint(f[0]), f[1:]...)
		}
	}
	r.log.Log(context.Background(), to, msg, args...)
}
