package subscriptions

import (
	"slices"
	"strconv"
	"strings"

	"mainstem/httpapi/request"
	"mainstem/stream"
	"mainstem/stream/subs"
)

// shownStreamsMax limits the streams in the description of a subscription.
const shownStreamsMax = 10_000

// view is the query of a GET or a PUT. It selects the cursors in the description, which are most of its cost.
type view struct {
	streamsMax int
	folder     string // "" for all streams
	hasLags    bool
}

func parseView(c *request.Context) (v view, err error) {
	q := c.Request().URL.Query()
	v = view{streamsMax: shownStreamsMax, hasLags: q.Get("view") == "lag"}
	if q.Has("max_streams") {
		v.streamsMax, err = strconv.Atoi(q.Get("max_streams"))
		if err != nil || v.streamsMax < 0 || v.streamsMax > shownStreamsMax {
			return v, invalidRequest("max_streams is out of range; use a whole number from 0 to 10000")
		}
	}
	if q.Has("prefix") {
		v.folder, err = parseFolder(q.Get("prefix"))
	}
	return v, err
}

func parseFolder(text string) (string, error) {
	folder, err := stream.ParseNamePrefix(strings.TrimLeft(text, "/"))
	if err != nil {
		return "", invalidRequest(err.Error())
	}
	if !strings.HasSuffix(folder, "/") && !strings.HasSuffix(folder, "%2F") {
		return "", invalidRequest("the folder does not end with a slash; add one, because users/4 would also select the streams of users/42")
	}
	return folder, nil
}

// describeLinks returns the streams that a view selects, and whether the limit has left some out. Above the limit, it returns
// pending streams from the head of the queue. The queue has no order for a folder, so a folder gets its first streams instead.
func (a *API) describeLinks(c *request.Context, sub *subs.Subscription, v view) (bodies []linkBody, isPartial bool, err error) {
	count, err := a.Subscriptions.CountLinks(sub.Number, v.folder, v.streamsMax+1)
	var links []subs.LinkInfo
	switch {
	case err != nil, v.streamsMax == 0:
	case v.folder != "":
		links, err = a.Subscriptions.LinksIn(sub.Number, v.folder, v.streamsMax)
		// Until the index of names is complete, the check of permissions can miss an idle stream.
		links = slices.DeleteFunc(links, func(l subs.LinkInfo) bool { return l.Explicit && !maySubscribe(c, l.Name) })
	default:
		links, err = a.Subscriptions.Links(sub.Number, v.streamsMax)
	}
	bodies = make([]linkBody, len(links))
	for i, l := range links {
		bodies[i] = linkBody{Path: l.Name, LinkType: l.Type(), AckedOffset: l.Acked.String()}
	}
	if v.hasLags {
		a.describeLags(links, bodies)
	}
	return bodies, count > v.streamsMax, err
}
