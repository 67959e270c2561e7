package folders

import (
	"context"
	"net/http"
	"time"

	"mainstem/auth"
	"mainstem/httpapi/live"
	"mainstem/httpapi/replica"
	"mainstem/httpapi/request"
	"mainstem/stream"
	"mainstem/stream/subs"
)

// Path is the path of all routes of this package.
const Path = "/v1/streams"

// API has the handlers. Its fields do not change after the first request.
type API struct {
	Replica *replica.Replica
	Readers *live.Readers
	// Subscriptions is nil if they are disabled.
	Subscriptions Subscriptions
	// Secret is httpapi.Config.ListingSecret.
	Secret func() string
	Now    func() time.Time
	// EraseStatus returns the body that describes the erase with an ID, or for 0, the last one.
	EraseStatus func(ctx context.Context, id uint64) (any, error)
}

// Subscriptions reads the subscriptions in the local database.
type Subscriptions interface {
	// EachLinkOf visits the subscriptions of a stream until visit returns false.
	EachLinkOf(name stream.Name, visit func(*subs.Subscription, subs.Link) bool) error
}

// listRequest is a GET of Path.
type listRequest struct {
	*request.Context
	api      *API
	query    listQuery
	database replica.Database // only during a scan
}

// NeedsList returns the permissions for List. The handler checks each stream.
func NeedsList(c *request.Context) ([]request.Permission, error) {
	switch query := c.Request().URL.Query(); {
	case query.Has("blocks"):
		return needsBlocks(c), nil
	case query.Has("erase_id"):
		return []request.Permission{{Action: auth.Delete, Any: true}}, nil
	}
	return []request.Permission{{Action: auth.Read, Any: true}}, nil
}

// List responds to GET. The listing does not contain deleted streams that forks still use.
func (a *API) List(c *request.Context) error {
	if err := c.RefusePrecondition(); err != nil {
		return err
	}
	q, err := a.parseListQuery(c.Request())
	if err != nil {
		return err
	}
	if err := c.WaitAsRequested(); err != nil {
		return err
	}
	l := &listRequest{Context: c, api: a, query: q}
	var body any
	write := c.WriteJSON
	switch {
	case q.blocks:
		body, err = inScan(l, l.blocks)
	case q.live:
		return l.follow()
	case q.eraseID != nil:
		body, err = a.EraseStatus(c.Ctx(), *q.eraseID)
	case q.name != "":
		body, err = inScan(l, l.details)
	case q.usage:
		body, err = inScan(l, l.usage)
	default:
		body, err = inScan(l, l.page)
		write = c.WriteJSONLine
	}
	if err != nil {
		return err
	}
	return write(http.StatusOK, body)
}

// inScan lets work use listRequest.database. A listing keeps its scan for all its reads.
func inScan[T any](l *listRequest, work func() (T, error)) (T, error) {
	return replica.Scan(l.Ctx(), l.api.Replica, &l.Permit, func(database replica.Database) (T, error) {
		l.database = database
		defer func() { l.database = nil }()
		return work()
	})
}
