package server

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"strings"

	"mainstem/cluster/doctor/exposure"
	"mainstem/httpapi/adminapi/wire"
	"mainstem/internal/conditions"
	"mainstem/internal/logqueue"
	"mainstem/internal/metricset"
	"mainstem/node/settings"
)

// newLogger returns a logger that writes to w with the configured format and level. It also writes JSON to
// recent, from level Info on, because a diagnosis needs these lines whatever the configured level is.
func newLogger(cfg settings.Log, w, recent io.Writer) *slog.Logger {
	var level slog.Level
	_ = level.UnmarshalText([]byte(cfg.Level)) // the settings are valid
	return slog.New(slog.NewMultiHandler(newHandler(cfg, w, level),
		slog.NewJSONHandler(recent, &slog.HandlerOptions{Level: slog.LevelInfo})))
}

func newHandler(cfg settings.Log, w io.Writer, level slog.Level) slog.Handler {
	options := &slog.HandlerOptions{Level: level}
	if cfg.Format == "json" {
		return slog.NewJSONHandler(w, options)
	}
	return slog.NewTextHandler(w, options)
}

// watchLog reports the lines that do not reach the output: in a metric, in a condition, and in the log when it works again.
func (s *server) watchLog(out io.Writer) {
	dropped := func() float64 { return 0 }
	if queue, ok := out.(*logqueue.Writer); ok {
		s.queue, dropped = queue, func() float64 { return float64(queue.Dropped()) }
		s.conditions.WatchError(conditions.LogOutput, queue.Problem)
		queue.DescribeGaps(func(lines uint64) []byte {
			var line bytes.Buffer
			slog.New(newHandler(s.cfg.Log, &line, slog.LevelWarn)).Warn("lines of this log were dropped", "lines", lines)
			return line.Bytes()
		})
	}
	s.metrics.MustRegister(metricset.Counter("mainstem_log_lines_dropped_total",
		"Lines of the log that were dropped because standard error was closed, full or too slow.", dropped))
}

// withoutSecrets removes secrets from the lines of a log. Errors of libraries and responses of other servers
// can repeat them. Each write must be a whole line.
type withoutSecrets struct {
	out     io.Writer
	secrets *strings.Replacer
}

func (w withoutSecrets) Write(line []byte) (int, error) {
	_, err := io.WriteString(w.out, w.secrets.Replace(string(line)))
	return len(line), err
}

// logSettings logs what an operator should know about the settings.
func (s *server) logSettings() {
	switch s.cfg.Storage.Mode {
	case settings.ModeFileFast: // durable-streams-server does not sync in this mode
		s.log.Info("storage.mode file-fast is as durable as file-durable: " +
			"an append is acknowledged when a quorum has stored it on disk")
	case settings.ModeMemory:
		s.log.Warn("storage.mode is memory: all streams are lost when this process ends")
		keepWarning(s.conditions, conditions.Fault{Cause: "storage.mode is memory: all streams are lost when this process ends"})
	}
	if limit := s.connectionsMax(); limit < s.cfg.Server.ConnectionsMax {
		s.log.Warn("the limit of open files lowers limits.max_connections", "to", limit,
			"fix", "raise the hard limit of ulimit -n, or LimitNOFILE of the service")
		keepWarning(s.conditions, conditions.Fault{Cause: "the limit of open files lowers limits.max_connections"})
	}
	s.logExposure()
	for _, note := range s.cfg.Notes {
		s.log.Warn("setting", "note", note)
		keepWarning(s.conditions, conditions.Fault{Cause: note})
	}
	s.logPeerAccess()
}

// logExposure logs everything that the settings leave open. mainstem doctor reports the same.
func (s *server) logExposure() {
	values := wire.SettingValues(s.cfg.Redacted())
	for _, check := range exposure.Checks() {
		finding, level := check.Run(values)
		switch level {
		case exposure.None:
		case exposure.Notice:
			s.log.Info("access is not restricted", "check", check.Name, "finding", finding)
		default:
			s.log.Warn("access is not restricted", "check", check.Name, "finding", finding,
				"risk", check.Risk, "fix", check.Fix)
		}
	}
}

// logPeerAccess logs that only nodes on this machine can connect, if this is the case.
func (s *server) logPeerAccess() {
	p := s.cfg.Peers
	if p.Authenticated() || p.GossipAddr == "" {
		return
	}
	if err := s.cfg.RefusesPeers(); err != nil {
		s.log.Info("no other node can join this one", "reason", err)
		return
	}
	level := slog.LevelInfo
	if p.Bind(p.Addr) != p.Addr || p.Bind(p.GossipAddr) != p.GossipAddr {
		level = slog.LevelWarn // the configured address is not a loopback address
	}
	s.log.Log(context.Background(), level, "only nodes on this machine can connect to this node: "+
		"it has no join token to authenticate others",
		"peers", p.Bind(p.Addr), "gossip", p.Bind(p.GossipAddr), "to_change", settings.JoinTokenAdvice)
}
