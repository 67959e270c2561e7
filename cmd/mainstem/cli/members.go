package cli

import (
	"bytes"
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
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/cluster"
	"mainstem/cluster/doctor"
	"mainstem/httpapi/adminapi/wire"
	"mainstem/node/settings"
)

const (
	memberTimeout     = 5 * time.Second // for one request
	memberRequestsMax = 8               // members that are requested concurrently
)

// relayedPages are the pages of other members that a node returns, by their path on the member.
var relayedPages = map[string]string{
	wire.StatusPath: wire.PageStatus, wire.MetricsPath: wire.PageMetrics, wire.ConfigPath: wire.PageConfig,
	wire.LogPath: wire.PageLog,
}

// errCutOff means that a member responds to the command, but not to the node that should get its page.
var errCutOff = errors.New("its pages cannot be read through another member")

// errRelayBusy means that the node that should get the page of a member has not tried to.
var errRelayBusy = errors.New("the node in --url that should get its pages is busy or unavailable")

// memberCollector collects the state of all members of a cluster.
type memberCollector struct {
	*adminClient
	relays map[string]string // by member ID: a URL of the user whose node reaches the member
}

// collect requests the state of the given nodes, and then of the other members that they report.
// The result contains each node once, sorted by name.
func (c *memberCollector) collect(ctx context.Context) []doctor.Member {
	tokenBefore := c.knownToken()
	given := c.requestAll(ctx, c.urls, nil)
	if len(c.urls) > 1 && c.knownToken() != tokenBefore {
		// One of the nodes is on this machine, and its admin token is valid for all members.
		given = c.requestAll(ctx, c.urls, nil)
	}
	responded := map[[2]string]bool{}
	var all []doctor.Member
	for _, m := range given {
		node := [2]string{m.Status.ClusterID, m.ID} // two clusters can use the same node IDs
		if m.Responds() && responded[node] {
			continue // two URLs of the same node
		}
		responded[node] = m.Responds()
		all = append(all, m)
	}
	c.relays = map[string]string{}
	for _, node := range all {
		for _, m := range node.Status.Members {
			if m.Reachable {
				c.relays[m.NodeID] = node.URL
			}
		}
	}
	urls, ids := otherMembers(all)
	all = identify(append(all, c.requestAll(ctx, urls, ids)...))
	slices.SortStableFunc(all, func(a, b doctor.Member) int { return cmp.Compare(a.Name(), b.Name()) })
	return all
}

// examination collects the input of the doctor from all members.
func (c *memberCollector) examination(ctx context.Context) doctor.Examination {
	return doctor.Examination{At: time.Now(), Members: c.collect(ctx), TokenVariable: wire.TokenVariable}
}

// isRejection reports whether a node has responded, but has refused to return its state.
func isRejection(err error) bool {
	var response *statusError
	return errors.As(err, &response) && response.status != http.StatusBadRequest &&
		response.status < http.StatusInternalServerError
}

// otherMembers returns the members that the responses in all mention, and that have not responded.
// Their URLs get the scheme of a node that has responded. If this node uses TLS, all URLs do.
func otherMembers(all []doctor.Member) (urls, ids []string) {
	responded := map[string]bool{}
	scheme := ""
	for _, m := range all {
		if m.Responds() {
			responded[m.ID] = true
			if scheme != "https" {
				scheme = strings.ToLower(strings.SplitN(m.URL, "://", 2)[0])
			}
		}
	}
	addresses := map[string]string{}
	for _, reporter := range all {
		for _, m := range reporter.Status.Members {
			if !responded[m.NodeID] && (addresses[m.NodeID] == "" || m.HTTPAddr != "") {
				addresses[m.NodeID] = m.HTTPAddr
			}
		}
	}
	ids = slices.Sorted(maps.Keys(addresses))
	for _, id := range ids {
		address := addresses[id]
		if _, rest, ok := strings.Cut(address, "://"); ok && scheme == "https" {
			address = "https://" + rest
		} else if address != "" && !ok {
			address = scheme + "://" + address
		}
		urls = append(urls, address)
	}
	return urls, ids
}

// identify finds the member IDs of nodes that were given by URL and did not respond. It compares
// their addresses with those of the other members that did not respond, and merges both.
func identify(all []doctor.Member) (out []doctor.Member) {
	var silent []*doctor.Member // with an ID, and without a response
	unidentified := 0
	for i := range all {
		if all[i].ID == "" {
			unidentified++
		} else if !all[i].Responds() {
			silent = append(silent, &all[i])
		}
	}
	for _, given := range all {
		if given.ID != "" {
			continue
		}
		at := indexOfAddress(silent, given.URL)
		if at < 0 && unidentified == 1 && len(silent) == 1 {
			at = 0
		}
		if at < 0 {
			out = append(out, given)
			continue
		}
		m := silent[at]
		if silent = slices.Delete(silent, at, at+1); m.URL != given.URL {
			m.Obstacle = given.Obstacle
			m.URL, m.Err = given.URL, fmt.Errorf("%w; the address that the other members know failed, too: %w",
				given.Err, m.Err)
		}
	}
	for _, m := range all {
		if m.ID != "" {
			out = append(out, m)
		}
	}
	return out
}

// indexOfAddress returns the member with the host and port of address, or the only member on this
// host. It returns -1 if there is none.
func indexOfAddress(members []*doctor.Member, address string) int {
	host, name := splitHost(address)
	sameHost := func(m *doctor.Member) bool { h, _ := splitHost(m.URL); return h == host }
	sameName := func(m *doctor.Member) bool { _, n := splitHost(m.URL); return n == name }
	if i := slices.IndexFunc(members, sameHost); i >= 0 {
		return i
	}
	i := slices.IndexFunc(members, sameName)
	if i >= 0 && slices.IndexFunc(members[i+1:], sameName) >= 0 {
		return -1
	}
	return i
}

// splitHost returns the host of a URL with and without its port.
func splitHost(address string) (host, name string) {
	u, err := url.Parse(address)
	if err != nil {
		return address, address
	}
	return u.Host, u.Hostname()
}

// requestAll requests the state of several nodes. ids contains their expected IDs, or is nil.
func (c *memberCollector) requestAll(ctx context.Context, urls, ids []string) []doctor.Member {
	out := make([]doctor.Member, len(urls))
	var g errgroup.Group
	g.SetLimit(memberRequestsMax)
	for i, address := range urls {
		id := ""
		if ids != nil {
			id = ids[i]
		}
		g.Go(func() error {
			out[i] = c.requestMember(ctx, address, id)
			return nil
		})
	}
	_ = g.Wait() // no function returns an error
	return out
}

// requestMember requests the state of a node. If id is not "", it must be the ID of the node.
func (c *memberCollector) requestMember(ctx context.Context, address, id string) doctor.Member {
	m := doctor.Member{ID: id, URL: address}
	if address == "" {
		m.Err = errors.New("no member that responded knows its address")
		return m
	}
	if m.Err = c.getJSON(ctx, m, wire.StatusPath, &m.Status); m.Err != nil {
		m.Obstacle = obstacleOf(m.Err)
		if refused, ok := errors.AsType[*refusedError](m.Err); ok { // The finding about this member contains the solution.
			m.Err = errors.New(refused.withoutSolution())
		}
		if m.Obstacle == doctor.OtherServer {
			with := "something that is no status"
			if response, ok := errors.AsType[*statusError](m.Err); ok {
				with = fmt.Sprint("status ", response.status)
			}
			m.Err = fmt.Errorf("another program responds at %s, with %s", withoutPassword(address), with)
		}
		return m
	}
	switch {
	case m.Status.NodeID == "":
		m.Obstacle, m.Err = doctor.OtherServer, fmt.Errorf("the server at %s is not a Mainstem node", withoutPassword(address))
		return m
	case id != "" && m.Status.NodeID != id:
		m.Obstacle, m.Err = doctor.OtherServer, fmt.Errorf("the node at its address %s has the ID %s", address, m.Status.NodeID)
		m.Status = cluster.Status{}
		return m
	}
	m.ID = m.Status.NodeID
	var config wire.Config
	if m.SettingsErr = c.getJSON(ctx, m, wire.ConfigPath, &config); m.SettingsErr == nil {
		m.Settings, m.KeyDigests = wire.SettingValues(config.Settings), config.KeyDigests
	}
	return m
}

// get requests a path of a member. A member that the user has not named receives no token. If it refuses
// the request, a node that the user has named gets the page over the connection between the nodes.
func (c *memberCollector) get(ctx context.Context, timeout time.Duration, m doctor.Member, path string) ([]byte, error) {
	body, err := c.fetch(ctx, timeout, http.MethodGet, m.URL, path, nil)
	relay, page := c.relays[m.ID], relayedPages[path]
	obstacle := obstacleOf(err)
	hasResponded := isRejection(err) || obstacle == doctor.Unavailable || obstacle == doctor.ServerError
	if !hasResponded || slices.Contains(c.urls, m.URL) {
		return body, err
	}
	cutOff := errors.New("no node in --url reaches it")
	if relay != "" && page != "" && settings.NodeIDForm.MatchString(m.ID) {
		relayed, relayErr := c.fetch(ctx, timeout, http.MethodGet, relay, wire.MembersPath+"/"+m.ID+"/"+page, nil)
		if relayErr == nil {
			return relayed, nil
		}
		cutOff = relayErr
	}
	if obstacle != doctor.Denied {
		return body, err
	}
	if isRelayBusy(cutOff) {
		return body, fmt.Errorf("%w: %w", errRelayBusy, cutOff)
	}
	if page != "" && obstacleOf(cutOff) != doctor.Denied { // The request without a token had to fail, so its error says nothing.
		return body, fmt.Errorf("%w: %w", errCutOff, cutOff)
	}
	return body, fmt.Errorf("%w; the token is only sent to the nodes in --url, so add this node there", err)
}

// isRelayBusy reports whether a node has refused to get the page of a member. A failed attempt also has the status 503.
func isRelayBusy(err error) bool {
	response, ok := errors.AsType[*statusError](err)
	if !ok || bytes.Contains(response.body, []byte(`"MEMBER_UNREACHABLE"`)) {
		return false
	}
	return response.status == http.StatusTooManyRequests || response.status == http.StatusServiceUnavailable
}

func (c *memberCollector) getJSON(ctx context.Context, m doctor.Member, path string, into any) error {
	body, err := c.get(ctx, memberTimeout, m, path)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, into)
}
