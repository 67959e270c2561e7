package subscriptions

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"mainstem/auth"
	"mainstem/httpapi/admit"
	"mainstem/httpapi/problem"
	"mainstem/httpapi/replica"
	"mainstem/httpapi/request"
	"mainstem/stream"
	"mainstem/stream/subs"
)

// A subscription belongs to no folder. The quota of a folder that it uses therefore limits all subscriptions of the
// signed-in user together. The node counts them for each request that adds to them, so there is no further state.

const (
	// userSubscriptionBytesMax replaces a larger quota, and so limits the links that one request counts.
	userSubscriptionBytesMax = 8 << 20
	// userPatternsMax limits the subscriptions with a pattern, because the log adds their links without a check.
	userPatternsMax = 10
)

// wakeEventBytes estimates the size of a wake event.
const wakeEventBytes = 256

// quotaOf returns the client that owns a new subscription and its quota. Administrators
// have no quota, and neither have clients of a server without authentication.
func (a *API) quotaOf(c *request.Context) (owner string, quota subs.Quota) {
	if c.Principal == nil || c.Principal.Can(auth.Admin, "") {
		return "", subs.Quota{}
	}
	return c.Permit.Client().String(), a.Quota
}

// explainTooMany returns the refusal for a creation that the log has rejected. The rejection has one code for two
// limits, and is stored with the results of the log, so it cannot get a field for its cause.
func (a *API) explainTooMany(c *request.Context, cmd *subs.Create, err error) error {
	limit := cmd.Quota.PerClient
	if !errors.Is(err, &subs.Rejection{Code: subs.TooManySubscriptions}) || limit == 0 || a.Replica.WaitUntilCurrent(c.Ctx()) != nil {
		return err
	}
	owned, _ := admit.Do(c.Ctx(), &c.Permit, admit.Scan, func() (n int, _ error) { // It fails only if the client has left.
		a.Subscriptions.EachSubscription(func(sub *subs.Subscription) bool {
			if sub.Owner == cmd.Owner {
				n++
			}
			return n < limit
		})
		return n, nil
	})
	if owned < limit {
		return err
	}
	return &problem.Error{Kind: problem.ClientSubscriptions, Detail: err.Error(), Err: err}
}

// checkRoomForWake returns an error if a folder of a wake stream has no room for an event. The log appends wake
// events without a check. But a subscription gets a further one only after a claim, so it is enough to check the
// claims and the creation.
func (a *API) checkRoomForWake(c *request.Context, config *subs.Config) error {
	if config.Kind != subs.PullWake {
		return nil
	}
	return a.Replica.CheckRoom(c.Ctx(), &c.Permit, config.WakeStream, wakeEventBytes)
}

// subscriptionBytesMax returns the smallest quota of bytes of the folders that a request names, or 0 for none.
func subscriptionBytesMax(all replica.Quotas, created *subs.Config, names []stream.Name) (limit uint64) {
	if created != nil {
		names = append(slices.Clip(names), created.WakeStream)
		for _, p := range created.Patterns().Matcher().Include {
			names = append(names, stream.Name(strings.TrimSuffix(p.Prefix(), "/")))
		}
	}
	for _, name := range names {
		for _, q := range all.Of(name) {
			if bytes := min(uint64(q.BytesMax), userSubscriptionBytesMax); bytes > 0 && (limit == 0 || bytes < limit) {
				limit = bytes
			}
		}
	}
	return limit
}

// admitGrowth returns an error if a user may not create a subscription with links, or add them to an existing one.
// created is nil in the second case. Other such requests of the user wait until the caller calls done.
func (a *API) admitGrowth(c *request.Context, id subs.ID, created *subs.Config, names []stream.Name) (done func(), err error) {
	owner, _ := a.quotaOf(c)
	limit := subscriptionBytesMax(a.Replica.Quotas(), created, names)
	if !c.Permit.Client().IsUser || owner == "" || limit == 0 {
		return func() {}, nil
	}
	if done, err = a.growing.enter(c.Ctx(), owner); err != nil {
		return nil, err
	}
	g := subscriptionGrowth{subscriptions: a.Subscriptions, owner: owner, id: id, created: created, names: names, limit: limit}
	if err = a.Replica.WaitBeforeWrite(c.Ctx()); err == nil {
		_, err = admit.Do(c.Ctx(), &c.Permit, admit.Scan, func() (any, error) { return nil, g.check() })
	}
	if err != nil {
		done()
		return nil, err
	}
	return done, nil
}

// growingUsers lets one request of each user at a time add to its subscriptions. The zero value is ready for use.
type growingUsers struct {
	running sync.Map // from the owner to a channel that is closed at the end of its request
}

// enter waits until no other request of the owner runs. Unless it fails, the caller must call done.
func (g *growingUsers) enter(ctx context.Context, owner string) (done func(), err error) {
	own := make(chan struct{})
	for {
		other, isRunning := g.running.LoadOrStore(owner, own)
		if !isRunning {
			return func() {
				g.running.Delete(owner)
				close(own)
			}, nil
		}
		select {
		case <-other.(chan struct{}):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// subscriptionGrowth is a request that adds to the subscriptions of a user.
type subscriptionGrowth struct {
	subscriptions Database
	owner         string
	id            subs.ID
	created       *subs.Config // nil if the request only adds links
	names         []stream.Name
	limit         uint64
}

// check counts the subscriptions of the owner, and the one that gets the links. A repeated request adds nothing.
func (g *subscriptionGrowth) check() error {
	if _, exists := g.subscriptions.Subscription(g.id); exists == (g.created != nil) {
		return nil // The log decides, and stores nothing.
	}
	added := make(map[stream.Name]bool, len(g.names))
	for _, name := range g.names {
		added[name] = true
	}
	used, patterns, err := g.count(added)
	if err != nil || g.created == nil && len(added) == 0 {
		return err
	}
	for name := range added {
		used += subs.LinkBytes(name)
	}
	if g.created != nil {
		used += (&subs.Subscription{ID: g.id, Owner: g.owner, Config: *g.created}).UsedBytes()
		if g.created.Pattern != "" && patterns >= userPatternsMax {
			return problem.QuotaPatterns
		}
	}
	if used > g.limit {
		return problem.QuotaSubscriptions.With(fmt.Sprintf(
			"in a folder with a quota, the subscriptions of a user may have %d bytes, which this request would exceed", g.limit))
	}
	return nil
}

// count removes the links that exist from added. It stops at twice the limit, which a user reaches only by patterns.
func (g *subscriptionGrowth) count(added map[stream.Name]bool) (bytes uint64, patterns int, err error) {
	g.subscriptions.EachSubscription(func(sub *subs.Subscription) bool {
		if sub.Owner != g.owner && sub.ID != g.id {
			return true
		}
		if bytes += sub.UsedBytes(); sub.Config.Pattern != "" {
			patterns++
		}
		err = g.subscriptions.EachLinked(sub.Number, func(name stream.Name) bool {
			if bytes += subs.LinkBytes(name); sub.ID == g.id {
				delete(added, name)
			}
			return bytes <= 2*g.limit
		})
		return err == nil
	})
	return bytes, patterns, err
}
