package conditions

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/internal/loglimit"
	"mainstem/internal/tasks"
)

const (
	checkInterval = time.Second
	// reminderInterval is the time between two lines in the log about a condition that stands.
	reminderInterval = 10 * time.Minute
	// restartInterval is the least time between two logged starts of a condition, so that one that comes and goes fills no log.
	restartInterval = time.Minute

	subjectsMax = 16 // of one kind; further ones wait until one has ended
	listedMax   = 64 // Current returns the most severe ones. It limits the reports between the nodes.
)

// Config configures a List.
type Config struct {
	NodeID  string
	Log     *slog.Logger          // nil: discarded
	Metrics prometheus.Registerer // nil: there is no metric
	Secrets *strings.Replacer     // removes secrets from the texts; nil: none
}

// List has the conditions of one node. It logs their start and their end. It is safe for concurrent use. A nil List is
// always empty.
type List struct {
	cfg    Config
	starts loglimit.Limiter

	mu      sync.Mutex // guards the fields below
	entries map[*Kind][]*entry
	watches []func()
}

// entry is a fault, which is a condition once it stands.
type entry struct {
	Fault
	watch       *watch    // nil if it was reported
	first, last time.Time // at which it was seen
	loggedAt    time.Time // zero if the log does not have its start
	loggedAs    Severity
}

// watch is the function of one call of Watch.
type watch struct {
	mu   sync.Mutex // keeps an older result from replacing a newer one
	find func() []Fault
}

// New returns an empty List.
func New(cfg Config) *List {
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	cfg.Secrets = cmp.Or(cfg.Secrets, strings.NewReplacer())
	l := &List{cfg: cfg, starts: loglimit.Limiter{Interval: restartInterval}, entries: map[*Kind][]*entry{}}
	if cfg.Metrics != nil {
		cfg.Metrics.MustRegister(newMetrics(l))
	}
	return l
}

// NodeID returns the node of the list.
func (l *List) NodeID() string { return l.cfg.NodeID }

// Watch derives conditions from the state of a part: they stand while find returns them. Run calls find once per second,
// so find must not wait for the disk or the network. The result calls find at once, for a caller that cannot wait for Run.
func (l *List) Watch(k *Kind, find func() []Fault) (check func()) {
	if l == nil {
		return func() {}
	}
	w := &watch{find: find}
	check = func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		faults := w.find()
		l.change(k, func(now time.Time) {
			for _, f := range faults {
				l.put(k, f, w, now)
			}
		}, func(e *entry) bool {
			return e.watch == w && !slices.ContainsFunc(faults, func(f Fault) bool { return l.clean(f.Subject) == e.Subject })
		})
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.watches = append(l.watches, check)
	return check
}

// WatchError is Watch for a part with one state. The condition stands while find returns an error, which is its cause.
func (l *List) WatchError(k *Kind, find func() error) (check func()) {
	return l.Watch(k, func() []Fault {
		if err := find(); err != nil {
			return []Fault{{Cause: err.Error()}}
		}
		return nil
	})
}

// Report starts or continues a condition, which then stands for Kind.Lasts.
func (l *List) Report(k *Kind, f Fault) {
	l.change(k, func(now time.Time) { l.put(k, f, nil, now) }, nil)
}

// End ends a reported condition early, usually after a success. It does nothing if there is none.
func (l *List) End(k *Kind, subject string) {
	l.change(k, nil, func(e *entry) bool { return e.watch == nil && e.Subject == l.clean(subject) })
}

// Observe passes the result of an attempt: it calls Report for an error, and End for nil.
func (l *List) Observe(k *Kind, subject string, err error) {
	if err == nil {
		l.End(k, subject)
		return
	}
	l.Report(k, Fault{Subject: subject, Cause: err.Error()})
}

// Current returns the conditions that stand, the most severe first. It calls no part of the node.
func (l *List) Current() []Condition {
	all := l.all()
	return all[:min(len(all), listedMax)]
}

// Check calls the functions of Watch, and logs the conditions that have expired or need a reminder.
func (l *List) Check() {
	if l == nil {
		return
	}
	l.mu.Lock()
	checks := l.watches
	var kinds []*Kind
	for k := range l.entries {
		kinds = append(kinds, k)
	}
	l.mu.Unlock()
	for _, check := range checks {
		check()
	}
	for _, k := range kinds {
		l.change(k, nil, nil)
	}
}

// Run calls Check once per second until ctx ends.
func (l *List) Run(ctx context.Context) {
	for {
		select {
		case <-tasks.NextTick(checkInterval):
			l.Check()
		case <-ctx.Done():
			return
		}
	}
}

func (l *List) all() (all []Condition) {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	for k, entries := range l.entries {
		for _, e := range entries {
			if e.stands(k) && !e.hasExpired(k, now) {
				all = append(all, k.Condition(l.cfg.NodeID, e.Fault, e.first))
			}
		}
	}
	return Merge(all)
}

// stands needs a second sight of the fault after Kind.After, so that a single Report never counts.
func (e *entry) stands(k *Kind) bool { return e.last.Sub(e.first) >= k.After }

func (e *entry) hasExpired(k *Kind, now time.Time) bool {
	return e.watch == nil && now.Sub(e.last) >= k.Lasts
}

// change removes the entries of a kind that have expired or ended, calls add, and logs the result. Both functions can be nil.
func (l *List) change(k *Kind, add func(now time.Time), hasEnded func(*entry) bool) {
	if l == nil {
		return
	}
	var ended, due []entry
	l.mu.Lock()
	now := time.Now()
	if entries := l.entries[k]; len(entries) > 0 {
		l.entries[k] = slices.DeleteFunc(entries, func(e *entry) bool {
			isOver := e.hasExpired(k, now) || hasEnded != nil && hasEnded(e)
			if isOver && !e.loggedAt.IsZero() {
				ended = append(ended, *e)
			}
			return isOver
		})
	}
	if add != nil {
		add(now)
	}
	for _, e := range l.entries[k] {
		if l.isDueInLog(k, e, now) {
			e.loggedAt, e.loggedAs = now, e.Severity
			due = append(due, *e)
		}
	}
	l.mu.Unlock()
	l.log(k, ended, due, now)
}

// put adds or updates an entry. The caller holds mu.
func (l *List) put(k *Kind, f Fault, w *watch, now time.Time) {
	f.Subject, f.Cause, f.Fix, f.Severity = l.clean(f.Subject), l.clean(f.Cause), l.clean(f.Fix), cmp.Or(f.Severity, k.Severity)
	f.Names = l.clean(f.Names)
	entries := l.entries[k]
	if i := slices.IndexFunc(entries, func(e *entry) bool { return e.watch == w && e.Subject == f.Subject }); i >= 0 {
		entries[i].Fault, entries[i].last = f, now
	} else if len(entries) < subjectsMax {
		l.entries[k] = append(entries, &entry{Fault: f, watch: w, first: now, last: now})
	}
}

func (l *List) clean(text string) string { return OneLine(l.cfg.Secrets.Replace(text)) }

func (l *List) isDueInLog(k *Kind, e *entry, now time.Time) bool {
	switch {
	case !e.stands(k), k.IsLoggedByPart:
		return false
	case e.loggedAt.IsZero(), e.Severity.rank() > e.loggedAs.rank():
		return l.starts.Allow(k.Name + " " + e.Subject + " " + string(e.Severity))
	}
	return e.Severity.IsProblem() && now.Sub(e.loggedAt) >= reminderInterval
}

func (l *List) log(k *Kind, ended, due []entry, now time.Time) {
	levels := map[Severity]slog.Level{Notice: slog.LevelDebug, Advice: slog.LevelInfo, Warning: slog.LevelWarn, Critical: slog.LevelError}
	attrs := func(e entry, more ...any) []any {
		names := []any{"condition", k.Name}
		if e.Subject != "" {
			names = append(names, "subject", e.Subject)
		}
		return append(names, more...)
	}
	for _, e := range ended {
		l.cfg.Log.Log(context.Background(), min(levels[e.loggedAs], slog.LevelInfo), "a condition has ended",
			attrs(e, "after", now.Sub(e.first).Round(time.Second))...)
	}
	for _, e := range due {
		c := k.Condition(l.cfg.NodeID, e.Fault, e.first)
		l.cfg.Log.Log(context.Background(), levels[e.Severity], k.Summary, attrs(e, "cause", e.Cause, "since", c.Since, "fix", c.Remedy())...)
	}
}
