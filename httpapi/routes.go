package httpapi

import (
	"context"
	"errors"
	"net/http"

	"github.com/labstack/echo/v4"

	"mainstem/httpapi/folders"
	"mainstem/httpapi/problem"
	"mainstem/httpapi/request"
	"mainstem/httpapi/subscriptions"
	"mainstem/stream/subs"
)

// registerRoutes registers all paths. The router matches the escaped path as the client sent it,
// without cleaning or redirects, because stream names are literal.
//
// Each route has a bound. The body of a write counts for InFlightBytesMax, and a long response counts
// for OutgoingBytesMax. Package stream states the bound of each command.
//
//	PUT            one body of BodyBytesMax; a fork adds a part of one append, up to forkBytesMax in all
//	POST           one body of BodyBytesMax, and one command
//	shared POST    one body of BodyBytesMax, and a POST for each of up to partsMax parts
//	DELETE, PATCH  one command
//	GET            one chunk: ChunkBytes, or one larger append; see admit/response.go
//	GET, live      one chunk at a time, for LongPollTimeout or SSEReconnectInterval; LiveReadersMax requests
//	shared read    one body of BodyBytesMax, and a live GET or listing for each of up to readPartsMax parts
//	HEAD           one state
//	OPTIONS        no read
//	listing        listScanMax states, and the small last records of up to listLimitMax streams
//	usage          listScanMax states and their small last records
//	listing, live  as usage for each round of events, and namewatch.NamesMax names; FolderReadersMax requests
//	folder DELETE  listLimitMax states, and a deletion and an erase for each
//	details        one state, two records, and detailEntriesMax producers and subscriptions
//	OpenAPI        a constant size
func (s *Server) registerRoutes() {
	const get, head, post = http.MethodGet, http.MethodHead, http.MethodPost
	streams := s.base + "*"
	s.route(streams, request.Route{Operation: request.Create, Needs: s.needsCreate, Handle: s.create}, http.MethodPut)
	s.appendRoute = request.Route{Operation: request.Append, Needs: needsAppend, Handle: s.append, KeepAlive: s.keepLease}
	s.route(streams, s.appendRoute, post)
	read := request.Route{Operation: request.Read, Needs: needsRead, Handle: s.read}
	s.route(streams, read, get)
	s.route(streams, request.Route{Operation: request.Head, Needs: needsRead, Handle: s.head}, head)
	s.route(streams, request.Route{Operation: request.Delete, Needs: needsDelete, Handle: s.delete, Audit: s.auditDelete},
		http.MethodDelete)
	s.route(streams, request.Route{Operation: request.Patch, Needs: needsPatch, Handle: s.patch, Audit: auditPatch}, http.MethodPatch)
	s.route(pathAppends, request.Route{Operation: request.Shared, Needs: needsAnyAppend, Handle: s.appendBatched}, post)

	f := &folders.API{Replica: s.replica, Readers: s.readers, Subscriptions: s.cfg.Subscriptions, Secret: s.cfg.ListingSecret,
		Now: s.cfg.Now, EraseStatus: func(ctx context.Context, id uint64) (any, error) { return s.eraseStatus(ctx, id) }}
	list := request.Route{Operation: request.List, Needs: folders.NeedsList, Handle: s.withFolderTicket(f.List)}
	s.route(folders.Path, list, get, head)
	s.route(pathReads, request.Route{Operation: request.SSE, Needs: needsAnyRead, Handle: s.readShared(read, list)}, post)
	s.route(folders.Path, request.Route{Operation: request.Delete, Needs: f.NeedsDelete, Handle: f.Delete, Audit: f.AuditDelete},
		http.MethodDelete)

	reserved := s.base + request.ReservedName
	s.registerSubscriptionRoutes(reserved)
	// These two have the operation List, because Other has no limits.
	s.route(reserved+"/access", request.Route{Operation: request.List, Needs: needsCredential, Handle: describeAccess}, get)
	s.route(pathOpenAPI, request.Route{Operation: request.List, Needs: public, Handle: s.openAPIHandler()}, get, head)

	for _, path := range []string{streams, pathAppends, pathReads, folders.Path, reserved + "/*", pathOpenAPI} {
		s.route(path, request.Route{Operation: request.Preflight, Needs: public, Handle: s.preflight}, http.MethodOptions)
	}
	s.echo.HTTPErrorHandler = func(err error, c echo.Context) {
		noRoute := func(*request.Context) error { return s.routeError(err) }
		s.requests.Serve(c.Response().Writer, c.Request(), &request.Route{Operation: request.Other, Needs: public, Handle: noRoute})
	}
}

// registerSubscriptionRoutes registers the subscription API below root. The public keys need no permission. The routes
// for a wake check the token of the wake instead of a credential. subscriptions.API states the bounds.
func (s *Server) registerSubscriptionRoutes(root string) {
	a := &subscriptions.API{
		Replica: s.replica, Subscriptions: s.cfg.Subscriptions, Webhooks: s.cfg.Webhooks, DeliveryErrors: s.cfg.DeliveryErrors,
		Base: s.base, Aliases: s.aliases, PublicURL: s.cfg.PublicURL,
		Groups: s.groups(), Readers: s.readers,
		Quota: subs.Quota{PerClient: s.cfg.ClientSubscriptionsMax, PerStream: s.cfg.StreamSubscriptionsMax},
	}
	add := func(path string, needs request.Needs, h request.Handler, methods ...string) {
		s.route(root+path, request.Route{Operation: request.Subscriptions, Needs: needs, Handle: h, Audit: a.Audit}, methods...)
	}
	add("/jwks.json", public, a.ServeOnly("jwks.json"), http.MethodGet)
	for _, action := range []string{"callback", "ack", "release"} {
		add("/subscriptions/:id/"+action, public, a.ServeOnly(action), http.MethodPost)
	}
	add("/subscriptions/:id/claim", a.NeedsWorker, a.ServeOnly("claim"), http.MethodPost)
	add("/subscriptions/:id/fetch", a.NeedsWorker, a.ServeOnly("fetch"), http.MethodPost)
	add("/*", a.NeedsManage, a.Serve, http.MethodPut, http.MethodPost, http.MethodGet, http.MethodHead, http.MethodDelete)
}

// groups returns nil unless Config.Subscriptions has consumer groups. That interface is public, so it cannot require them.
func (s *Server) groups() subscriptions.Groups {
	groups, _ := s.cfg.Subscriptions.(subscriptions.Groups)
	return groups
}

func (s *Server) route(path string, route request.Route, methods ...string) {
	s.echo.Match(methods, path, func(c echo.Context) error {
		s.requests.Serve(c.Response().Writer, c.Request(), &route)
		return nil
	})
}

// routeError converts an error of the router.
func (s *Server) routeError(err error) error {
	if e, ok := errors.AsType[*echo.HTTPError](err); ok && e.Code == http.StatusMethodNotAllowed {
		return problem.Method
	}
	return request.NoRoute(s.base)
}
