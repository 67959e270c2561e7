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
	"time"

	"github.com/spf13/cobra"

	"mainstem/client"
	"mainstem/internal/shell"
	"mainstem/stream"
)

const replayHelp = "A subscription delivers a copy as new messages with new keys, so its workers would repeat their effects. " +
	"The command therefore refuses such a stream. Stop the workers and webhook receivers and use --on-replay skip, " +
	"which also drops the copied messages that they have never handled, or accept the replay with --on-replay deliver.\n\n"

// replayPolicy is the value of --on-replay: it decides what import and restore do if a subscription covers a copy.
type replayPolicy string

const (
	replayFail    replayPolicy = "fail"
	replaySkip    replayPolicy = "skip"
	replayDeliver replayPolicy = "deliver"
)

// hiddenSubscriptions stands for the subscriptions whose IDs the token may not learn. No ID is empty.
const hiddenSubscriptions = ""

// guardPatience is how long the guard waits for a busy server, or for a cursor.
const guardPatience = time.Minute

func (p *replayPolicy) addFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar((*string)(p), "on-replay", string(replayFail), "`ACTION` if a subscription would deliver a copy: "+
		"fail does not copy the stream, skip moves the cursor past the copy (stop the workers first), deliver accepts it")
}

// replayGuard applies a replayPolicy, and implements migrate.Guard. It is safe for concurrent use.
type replayGuard struct {
	policy   replayPolicy
	streams  *client.Client
	api      *subscriptionCommands
	surveyed sync.Map // the coverage of each stream that had a subscription in survey

	mu    sync.Mutex // guards nodes, named and the calls of note
	nodes nodeClient // only selects a node
	named map[string]bool
	note  func(string, ...any)
}

// coverage is the server's list of the subscriptions that would deliver a stream.
type coverage struct {
	IDs, Behind []string
	Hidden      int
	Updating    bool // Some cursors may not exist yet.
}

// newGuard returns a guard for the server that c uses.
func (p replayPolicy) newGuard(t *target, c *client.Client, note func(string, ...any)) (*replayGuard, error) {
	if p != replayFail && p != replaySkip && p != replayDeliver {
		return nil, fmt.Errorf("--on-replay %s: use fail, skip or deliver", p)
	}
	api, err := subscriptionsAt(t)
	if err != nil {
		return nil, err
	}
	g := &replayGuard{policy: p, streams: c, api: api, named: map[string]bool{}, note: note}
	g.nodes.adminClient = &adminClient{urls: slices.Clone(api.urls)}
	return g, nil
}

// unknownReplay explains a failed question. An error that concerns all streams gets the type that ends a migration.
func unknownReplay(err error) error {
	if errors.Is(err, context.Canceled) { // An interruption is no reason to omit the check.
		return err
	}
	switch status := refusalStatus(err); status {
	case http.StatusUnauthorized, http.StatusBadGateway, http.StatusServiceUnavailable:
		return &client.Error{Status: status, Detail: err.Error()}
	}
	return fmt.Errorf("check whether subscriptions would deliver the copies again: %w; "+
		"--on-replay deliver omits this check, so workers can repeat messages", err)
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

// survey asks for the subscriptions of a stream, for checkAll and checkComplete.
func (g *replayGuard) survey(ctx context.Context, name string) error {
	found, err := g.ask(ctx, name)
	if len(found.IDs) > 0 {
		g.surveyed.Store(name, found)
	}
	return err
}

func (g *replayGuard) surveyOf(name string) coverage {
	stored, _ := g.surveyed.Load(name)
	found, _ := stored.(coverage)
	return found
}

// checkAll applies the policy to all names before the first copy, so that one error names every affected subscription.
func (g *replayGuard) checkAll(names []string) error {
	first, count, affected := "", 0, map[string]bool{}
	for _, name := range names {
		ids := g.surveyOf(name).IDs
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
		"stop their workers and use --on-replay skip, which also drops the copied messages that they have never handled, "+
		"or let them repeat all messages with --on-replay deliver", streams, strings.Join(ids, ", "))}
}

// checkComplete refuses to guess about cursors that are behind in streams that already have all data. Such a stream can be a
// copy whose command was killed before it moved them, or an original with messages that still need to be handled.
func (g *replayGuard) checkComplete(names []string) error {
	if g.policy != replaySkip {
		return nil
	}
	var commands []string
	behind := 0
	for _, name := range names {
		found := g.surveyOf(name)
		if g.refuses(found.IDs) {
			return replayError(name, found.IDs)
		}
		if len(found.Behind) == 0 {
			continue
		}
		if behind++; behind <= concurrentCopies { // A killed command leaves no more.
			commands = append(commands, skipCommands(found.Behind, name, "now"))
		}
	}
	if behind == 0 {
		return nil
	}
	return &client.Error{Status: http.StatusConflict, Detail: "the target already has all data of " + withUnit(behind, "stream") +
		" with unhandled messages; if they are originals, let the workers finish them, and if they are copies of a killed " +
		"command, drop these messages: run `" + strings.Join(commands, "; ") + "` on this server; then repeat this command"}
}

func skipCommands(ids []string, name, offset string) string {
	commands := make([]string, len(ids))
	for i, id := range ids {
		commands[i] = shell.Command("mainstem subscription skip --offset "+offset, id, name)
	}
	return strings.Join(commands, "; ")
}

// BeforeCopy names each subscription of a stream once, or refuses the stream. It asks the server again, because a long
// command can outlast the start of a consumer.
func (g *replayGuard) BeforeCopy(ctx context.Context, name string) error {
	found, err := g.ask(ctx, name)
	if err != nil {
		return err
	}
	ids := found.IDs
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
	found, err := g.ask(ctx, name)
	if err != nil {
		return fmt.Errorf("%s is copied, but not skipped; keep the workers stopped, and repeat the command: %w", name, err)
	}
	if len(found.IDs) == 0 {
		return nil
	}
	if slices.Contains(found.IDs, hiddenSubscriptions) {
		return replayError(name, found.IDs)
	}
	info, err := g.streams.Head(ctx, name)
	if err == nil && info.Closed && info.Next == tail {
		tail = "now" // Only this skips the close too.
	}
	left := found.IDs
	for err == nil && len(left) > 0 {
		found.Updating, err = g.skip(ctx, left[0], name, tail, found.Updating)
		if refusalStatus(err) == http.StatusConflict && isEmptyCopy(info) { // A pattern links a stream at its first data.
			err = nil
		}
		if err == nil {
			left = left[1:]
		}
	}
	if err != nil {
		return fmt.Errorf("%s is copied, but not skipped: %w; to drop the copied messages, run `%s` on this server",
			name, err, skipCommands(left, name, tail))
	}
	return nil
}

// AfterMatch is checkComplete for one stream of a migration.
func (g *replayGuard) AfterMatch(ctx context.Context, name string) error {
	if g.policy != replaySkip {
		return nil
	}
	defer g.surveyed.Delete(name)
	if err := g.survey(ctx, name); err != nil {
		return err
	}
	return g.checkComplete([]string{name})
}

// skip moves one cursor. The server creates the cursors of a stream with many subscriptions in the background, so skip waits
// for a missing one while isUpdating is true. It returns the newest value of isUpdating.
func (g *replayGuard) skip(ctx context.Context, id, name, tail string, isUpdating bool) (bool, error) {
	body, _ := json.Marshal(map[string]string{"stream": name, "offset": tail}) // Strings cannot fail.
	for attempt, start := 1, time.Now(); ; attempt++ {
		_, err := g.request(ctx, http.MethodPost, g.api.path(id)+"/skip", body)
		if refusalStatus(err) != http.StatusConflict || !isUpdating || time.Since(start) > guardPatience {
			return isUpdating, err
		}
		time.Sleep(retryBackoff.After(attempt))
		found, askErr := g.ask(ctx, name)
		if askErr != nil {
			return false, err
		}
		isUpdating = found.Updating
	}
}

// explainInterruption adds the next step to the error of a command that a signal has ended.
func (g *replayGuard) explainInterruption(ctx context.Context, err error) error {
	switch {
	case err == nil || ctx.Err() == nil:
		return err
	case g.policy == replaySkip:
		return fmt.Errorf("%w; the command was interrupted; repeat it, and keep the workers stopped until it succeeds", err)
	}
	return fmt.Errorf("%w; the command was interrupted; repeat it to copy the rest", err)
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

// ask returns the subscriptions that would deliver a stream. It returns none if the policy is replayDeliver.
func (g *replayGuard) ask(ctx context.Context, text string) (all coverage, err error) {
	name, invalid := stream.ParseName(text)
	if invalid != nil || g.policy == replayDeliver {
		return all, nil //nolint:nilerr // The creation of the copy reports an invalid name.
	}
	query := url.Values{"delivering": {string(name)}}
	for {
		var page coverage
		body, err := g.request(ctx, http.MethodGet, g.api.basePath+"/__ds/subscriptions?"+query.Encode(), nil)
		switch refusalStatus(err) {
		case http.StatusNotFound, http.StatusBadRequest, http.StatusMethodNotAllowed, http.StatusNotImplemented:
			return all, nil // The server has no subscriptions.
		}
		if err == nil {
			err = json.Unmarshal(body, &page)
		}
		if err != nil {
			return coverage{}, unknownReplay(err)
		}
		all.IDs, all.Behind = append(all.IDs, page.IDs...), append(all.Behind, page.Behind...)
		all.Updating = all.Updating || page.Updating
		switch {
		case page.Hidden == 0:
			return all, nil
		case len(page.IDs) == 0 || page.IDs[0] <= query.Get("after"): // No page has the others.
			all.IDs = append(all.IDs, hiddenSubscriptions)
			return all, nil
		}
		query.Set("after", page.IDs[len(page.IDs)-1])
	}
}

// request is nodeClient.request for concurrent use. Like the requests that copy, it outlasts a rate limit, an election and
// the restart of a node. All requests of the guard are safe to repeat.
func (g *replayGuard) request(ctx context.Context, method, path string, body []byte) ([]byte, error) {
	return retry(ctx, guardPatience, func() ([]byte, error) {
		g.mu.Lock()
		node, err := g.nodes.selectNode(ctx)
		g.mu.Unlock()
		if err != nil {
			return nil, err
		}
		return g.api.fetch(ctx, nodeTimeout, method, node, path, body)
	}, func(error) bool { return true })
}

// refusalStatus returns the status of a *statusError, and 0 for other errors.
func refusalStatus(err error) int {
	if refused, ok := errors.AsType[*statusError](err); ok {
		return refused.status
	}
	return 0
}
