package replica

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"mainstem/httpapi/problem"
	"mainstem/stream"
)

// A producer with several requests in flight can deliver a later one first. An append with a sequence
// number up to overtakingSeqMax therefore waits for the first one, for at most overtakingWait.
const (
	overtakingSeqMax = 64
	overtakingWait   = 2 * time.Second
)

// Rule is a valid httpapi.StreamRule.
type Rule struct {
	Pattern         stream.Pattern
	Defaults        stream.Policy
	CreateOnAppend  bool
	WaitForCreation bool
}

// ruleFor returns the first rule that matches a name, or nil.
func (r *Replica) ruleFor(name stream.Name) *Rule {
	for i := range r.cfg.Rules {
		if rule := &r.cfg.Rules[i]; rule.Pattern.Match(name) {
			return rule
		}
	}
	return nil
}

// WaitsForCreation reports whether the rule of a missing stream lets its readers wait for it.
func (r *Replica) WaitsForCreation(name stream.Name) bool {
	rule := r.ruleFor(name)
	return rule != nil && rule.WaitForCreation
}

// CheckNewName applies the limits for the names of new streams. Existing streams can have any valid name.
func (r *Replica) CheckNewName(name stream.Name) error {
	if n := r.cfg.NameBytesMax; len(name) > n {
		return problem.NameBytes.With(fmt.Sprintf("the stream name is longer than %d bytes", n))
	}
	if n := r.cfg.NameSegmentsMax; n > 0 && strings.Count(string(name), "/") >= n {
		return problem.NameSegments.With(fmt.Sprintf("the stream name has more than %d segments", n))
	}
	return nil
}

// creation is the state of an append with Writer.Creation, or whose rule has CreateOnAppend.
type creation struct {
	rule    *Rule // nil for all other writes
	isTried bool  // The append has carried the rule, was refused it, or has waited for the first append.
	refusal error // why the client cannot create the stream
}

// applyRule prepares the first proposal. Only an append to a missing stream carries its rule. The others need neither
// its bytes and its feature level, nor a second decision of an authorisation service.
func (w *write) applyRule() {
	rule := w.rule()
	if rule == nil {
		return
	}
	switch cmd := w.cmd.(type) {
	case stream.Create:
		cmd.Defaults = rule.Defaults
		w.cmd = cmd
	case stream.Append:
		if !rule.CreateOnAppend || w.NeedsStream {
			return
		}
		w.creation.rule = rule
		if !cmd.CanBeFirst() {
			return
		}
		info, exists, err := w.replica.Info(w.name)
		if err == nil && (!exists || info.SoftDeleted) {
			w.allowCreation(cmd) // The append is proposed after a refusal too, because this replica may only be behind.
		}
	}
}

// rule returns the rule for the write, or nil.
func (w *write) rule() *Rule {
	if w.Creation == nil {
		if w.IgnoresRules {
			return nil
		}
		return w.replica.ruleFor(w.name)
	}
	if cmd, _ := w.cmd.(stream.Append); !cmd.CanBeFirst() {
		return nil
	}
	rule := &Rule{CreateOnAppend: true}
	if configured := w.replica.ruleFor(w.name); configured != nil {
		rule.Defaults = configured.Defaults
	}
	return rule
}

// allowCreation adds the rule to the append if the client may create the stream.
func (w *write) allowCreation(cmd stream.Append) {
	c := &w.creation
	c.isTried, c.refusal = true, w.Client.CheckCreation(w.name)
	if c.refusal == nil {
		c.refusal = w.replica.CheckNewName(w.name)
	}
	if c.refusal == nil {
		cmd.Create = new(c.rule.Defaults)
		if w.Creation != nil && !w.Creation.IsNone() {
			cmd.Lifetime = w.Creation
		}
		w.cmd = cmd
	}
}

// handleMissingStream reports whether a write must be proposed again after the log has not found its stream.
func (w *write) handleMissingStream(ctx context.Context, notFound *stream.Rejection) (again bool, err error) {
	c := &w.creation
	if c.rule == nil {
		return false, notFound
	}
	cmd, isFirstTry := w.cmd.(stream.Append), !c.isTried
	c.isTried = true
	if cmd.CanBeFirst() {
		if isFirstTry {
			w.allowCreation(cmd)
		}
		return isFirstTry && c.refusal == nil, cmp.Or(c.refusal, error(notFound))
	}
	mayOvertake := cmd.Producer != nil && cmd.Producer.Seq > 0 && cmd.Producer.Seq <= overtakingSeqMax
	// If the append names an incarnation, its stream was deleted. The writer must learn this at once.
	hasExisted := cmd.If != nil && cmd.If.Incarnation != 0
	if isFirstTry && mayOvertake && !hasExisted && w.replica.awaitStream(ctx, w.name) {
		return true, nil
	}
	return false, &stream.Rejection{Code: stream.NotFound, Detail: "the stream does not exist or has expired; only an " +
		"append with data, with Producer-Seq 0 or none, and without Stream-Incarnation or an offset to match creates it"}
}

// awaitStream reports whether the local database has a stream within overtakingWait.
func (r *Replica) awaitStream(ctx context.Context, name stream.Name) bool {
	ctx, cancel := context.WithTimeout(ctx, overtakingWait)
	defer cancel()
	watch := r.Watch(name)
	defer watch.Close()
	for {
		changed, err := watch.Next()
		if !IsNotFound(err) {
			return err == nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}
