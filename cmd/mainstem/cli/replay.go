package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"mainstem/client"
	"mainstem/internal/shell"
	"mainstem/stream"
	"mainstem/stream/subs"
)

const replayHelp = "A subscription delivers a copy as new messages with new keys, so its workers would repeat their effects. " +
	"The command therefore refuses such a stream. Stop the workers and webhook receivers and use --on-replay skip, or " +
	"accept the replay with --on-replay deliver.\n\n"

// replayPolicy is the value of --on-replay: it decides what import and restore do if a subscription covers a copy.
type replayPolicy string

const (
	replayFail    replayPolicy = "fail"
	replaySkip    replayPolicy = "skip"
	replayDeliver replayPolicy = "deliver"
)

// hiddenSubscriptions stands for the subscriptions whose IDs the token may not learn. No ID is empty.
const hiddenSubscriptions = ""

func (p *replayPolicy) addFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar((*string)(p), "on-replay", string(replayFail), "`ACTION` if a subscription would deliver a copy: "+
		"fail does not copy the stream, skip moves the cursor past the copy (stop the workers first), deliver accepts it")
}

// replayGuard applies a replayPolicy, and implements migrate.Guard. It is safe for concurrent use.
type replayGuard struct {
	policy        replayPolicy
	streams       *client.Client
	api           *subscriptionCommands
	subscriptions []coverage
	asksServer    bool     // The token cannot list subscriptions, so each name needs a request.
	answers       sync.Map // the results of these requests, by stream.Name

	mu    sync.Mutex // guards nodes, named and the calls of note
	nodes nodeClient // only selects a node
	named map[string]bool
	note  func(string, ...any)
}

// coverage is the set of streams that a subscription delivers.
type coverage struct {
	id       string
	patterns subs.Matcher
	explicit map[stream.Name]bool
}

// newGuard reads the subscriptions of the server that c uses.
func (p replayPolicy) newGuard(ctx context.Context, t *target, c *client.Client, note func(string, ...any)) (*replayGuard, error) {
	if p != replayFail && p != replaySkip && p != replayDeliver {
		return nil, fmt.Errorf("--on-replay %s: use fail, skip or deliver", p)
	}
	api, err := subscriptionsAt(t)
	if err != nil {
		return nil, err
	}
	g := &replayGuard{policy: p, streams: c, api: api, named: map[string]bool{}, note: note}
	g.nodes.adminClient = &adminClient{urls: slices.Clone(api.urls)}
	if p == replayDeliver {
		return g, nil
	}
	switch err = g.load(ctx); refusalStatus(err) {
	case http.StatusForbidden:
		g.asksServer = true
	case http.StatusNotFound, http.StatusBadRequest, http.StatusMethodNotAllowed, http.StatusNotImplemented: // The server has none.
	default:
		return g, unknownReplay(err)
	}
	return g, nil
}

func unknownReplay(err error) error {
	if err == nil || refusalStatus(err) == http.StatusUnauthorized {
		return err
	}
	return fmt.Errorf("check whether subscriptions would deliver the copies again: %w; --on-replay deliver omits this check", err)
}

// subscriptionsAt returns a client for the subscriptions of a target for streams.
func subscriptionsAt(t *target) (*subscriptionCommands, error) {
	to, err := t.resolve()
	if err != nil {
		return nil, err
	}
	api := &subscriptionCommands{nodeClient: &nodeClient{adminClient: newAdminClient(nil)}}
	if t, ok := cmp.Or(api.remote.Transport, http.DefaultTransport).(*http.Transport); ok {
		t = t.Clone()
		t.MaxIdleConnsPerHost, api.remote.Transport = concurrentCopies, t
	}
	api.token, api.hasUserToken = to.Token, to.Token != ""
	for _, address := range to.URLs {
		u, err := url.Parse(withStreamPath(address))
		if err != nil {
			return nil, err
		}
		api.basePath = strings.TrimRight(u.EscapedPath(), "/")
		api.urls = append(api.urls, (&url.URL{Scheme: u.Scheme, User: u.User, Host: u.Host}).String())
	}
	return api, nil
}

// checkAll applies the policy to all names before the first copy, so that one error names every affected subscription.
func (g *replayGuard) checkAll(ctx context.Context, names []string) error {
	first, count, affected := "", 0, map[string]bool{}
	for _, name := range names {
		ids, err := g.covering(ctx, name)
		if err != nil {
			return err
		}
		if !g.refuses(ids) {
			continue
		}
		first, count = cmp.Or(first, name), count+1
		for _, id := range ids {
			affected[id] = true
		}
	}
	if count == 0 {
		return nil
	}
	if count > 1 {
		first += " and " + withUnit(count-1, "more stream")
	}
	return replayError(first, slices.Sorted(maps.Keys(affected)))
}

func (g *replayGuard) refuses(ids []string) bool {
	return len(ids) > 0 && g.policy == replayFail || slices.Contains(ids, hiddenSubscriptions)
}

func replayError(streams string, ids []string) error {
	if i := slices.Index(ids, hiddenSubscriptions); i >= 0 {
		ids = slices.Concat(ids[:i], ids[i+1:], []string{"some that need a token with the scope subscribe"})
	}
	return &client.Error{Status: http.StatusConflict, Detail: fmt.Sprintf("these subscriptions would deliver %s again: %s; "+
		"stop their workers and use --on-replay skip, or accept this with --on-replay deliver", streams, strings.Join(ids, ", "))}
}

// checkComplete refuses to guess about cursors that are behind in streams that already have all data. Such a stream can be a
// copy whose command was killed before it moved them, or an original with messages that still need to be handled.
func (g *replayGuard) checkComplete(ctx context.Context, names []string) error {
	if g.policy != replaySkip {
		return nil
	}
	covered := map[string]map[string]bool{} // the streams of each subscription
	for _, name := range names {
		ids, err := g.covering(ctx, name)
		if err != nil {
			return err
		}
		if g.refuses(ids) {
			return replayError(name, ids)
		}
		for _, id := range ids {
			if covered[id] == nil {
				covered[id] = map[string]bool{}
			}
			covered[id][name] = true
		}
	}
	var commands []string
	for _, id := range slices.Sorted(maps.Keys(covered)) {
		var d subscriptionDetails
		body, err := g.request(ctx, http.MethodGet, g.api.path(id)+"?view=lag", nil)
		if err == nil {
			err = json.Unmarshal(body, &d)
		}
		if err != nil {
			return unknownReplay(err)
		}
		for _, link := range d.Streams {
			if covered[id][link.Path] && (link.Pending || link.RetryAt != 0) {
				commands = append(commands, shell.Command("mainstem subscription skip --offset now", id, link.Path))
			}
		}
	}
	if len(commands) == 0 {
		return nil
	}
	return &client.Error{Status: http.StatusConflict, Detail: "some streams already have all data, but also unhandled messages; " +
		"if they are originals, let the workers finish them, and if they are copies of a killed command, run `" +
		strings.Join(commands[:min(len(commands), concurrentCopies)], "; ") + "` on this server; then repeat this command"}
}

// BeforeCopy names each subscription of a stream once, or refuses the stream.
func (g *replayGuard) BeforeCopy(ctx context.Context, name string) error {
	ids, err := g.covering(ctx, name)
	if err != nil {
		return err
	}
	if g.refuses(ids) {
		return replayError(name, ids)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, id := range ids {
		if !g.named[id] {
			g.note("the subscription %s skips %s and further copies; keep its workers stopped until this command ends", id, name)
		}
		g.named[id] = true
	}
	return nil
}

// AfterCopy moves the cursors to the end of the copied data, if the policy is replaySkip.
func (g *replayGuard) AfterCopy(ctx context.Context, name, tail string) error {
	if g.policy != replaySkip {
		return nil
	}
	ctx = context.WithoutCancel(ctx) // The copy remains after Ctrl-C. Each request has its own timeout.
	ids, err := g.covering(ctx, name)
	if err != nil || len(ids) == 0 {
		return err
	}
	info, err := g.streams.Head(ctx, name)
	if err == nil && info.Closed && info.Next == tail {
		tail = "now" // Only this skips the close too.
	}
	body, _ := json.Marshal(map[string]string{"stream": name, "offset": tail}) // Strings cannot fail.
	for _, id := range ids {
		if err == nil {
			_, err = g.request(ctx, http.MethodPost, g.api.path(id)+"/skip", body)
		}
		if refusalStatus(err) == http.StatusConflict && isEmptyCopy(info) { // A pattern links a stream at its first data.
			err = nil
		}
	}
	if err != nil {
		commands := make([]string, len(ids))
		for i, id := range ids {
			commands[i] = shell.Command("mainstem subscription skip --offset "+tail, id, name)
		}
		return fmt.Errorf("%s is copied, but not skipped: %w; run `%s` on this server", name, err, strings.Join(commands, "; "))
	}
	return nil
}

// flag returns the flag that gives a suggested import the same policy, or "".
func (g *replayGuard) flag() string {
	if g.policy == replayFail {
		return ""
	}
	return " --on-replay " + string(g.policy)
}

func isEmptyCopy(info client.Info) bool {
	tail, err := stream.ParseOffset(info.Next)
	return err == nil && tail.Pos == 0
}

// covering returns the IDs of the subscriptions that would deliver a stream.
func (g *replayGuard) covering(ctx context.Context, text string) (ids []string, err error) {
	name, invalid := stream.ParseName(text)
	if invalid != nil {
		return nil, nil //nolint:nilerr // The creation of the copy reports it.
	}
	if g.asksServer {
		return g.ask(ctx, name)
	}
	for _, s := range g.subscriptions {
		if s.explicit[name] || s.patterns.Match(name) {
			ids = append(ids, s.id)
		}
	}
	return ids, nil
}

func (g *replayGuard) ask(ctx context.Context, name stream.Name) ([]string, error) {
	if ids, ok := g.answers.Load(name); ok {
		return ids.([]string), nil
	}
	var found struct {
		IDs    []string
		Hidden int
	}
	body, err := g.request(ctx, http.MethodGet, g.api.basePath+"/__ds/subscriptions?delivering="+url.QueryEscape(string(name)), nil)
	if err == nil {
		err = json.Unmarshal(body, &found)
	}
	if found.Hidden > 0 {
		found.IDs = append(found.IDs, hiddenSubscriptions)
	}
	if err == nil {
		g.answers.Store(name, found.IDs)
	}
	return found.IDs, unknownReplay(err)
}

// request is nodeClient.request for concurrent use.
func (g *replayGuard) request(ctx context.Context, method, path string, body []byte) ([]byte, error) {
	g.mu.Lock()
	node, err := g.nodes.selectNode(ctx)
	g.mu.Unlock()
	if err != nil {
		return nil, err
	}
	return g.api.fetch(ctx, nodeTimeout, method, node, path, body)
}

func (g *replayGuard) load(ctx context.Context) error {
	listed, err := g.api.allPages(ctx)
	if err != nil {
		return err
	}
	for _, entry := range listed {
		var d subscriptionDetails
		if err := json.Unmarshal(entry, &d); err != nil {
			return err
		}
		body, err := g.api.request(ctx, http.MethodGet, g.api.path(d.ID), nil) // The list omits the explicit streams.
		if refusalStatus(err) == http.StatusNotFound {
			continue
		}
		if err == nil {
			err = json.Unmarshal(body, &d)
		}
		if err != nil {
			return err
		}
		g.subscriptions = append(g.subscriptions, coverageOf(d))
	}
	return nil
}

func coverageOf(d subscriptionDetails) coverage {
	patterns := subs.Patterns{Include: d.Patterns, Exclude: d.Exclude}
	if len(d.Patterns) == 0 && d.Pattern != nil {
		patterns.Include = []string{*d.Pattern}
	}
	c := coverage{id: d.ID, patterns: patterns.Matcher(), explicit: map[stream.Name]bool{}}
	for _, link := range d.Streams {
		if link.LinkType == "explicit" {
			c.explicit[stream.Name(link.Path)] = true
		}
	}
	return c
}

// refusalStatus returns the status of a *statusError, and 0 for other errors.
func refusalStatus(err error) int {
	if refused, ok := errors.AsType[*statusError](err); ok {
		return refused.status
	}
	return 0
}
