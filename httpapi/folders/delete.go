package folders

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"mainstem/auth"
	"mainstem/httpapi/problem"
	"mainstem/httpapi/replica"
	"mainstem/httpapi/request"
	"mainstem/internal/logname"
	"mainstem/stream"
)

// folderCommandsMax limits the concurrent commands of one request.
const folderCommandsMax = 64

// folderDeletion is the query of DELETE /v1/streams.
type folderDeletion struct {
	prefix        string
	streams       stream.Pattern // the names for which the client needs the permission
	after         stream.Name
	limit         int
	erase, dryRun bool
	blockSeconds  uint64 // 0 for no block
	onlyUnblocks  bool   // The request names the folder in the parameter unblock, and deletes nothing.
}

// deletionPage is the body of its response. A client adds up the pages.
type deletionPage struct {
	Deleted   int             `json:"deleted"`
	SizeBytes uint64          `json:"size_bytes"`
	WithForks int             `json:"with_forks"`
	Streams   []deletedStream `json:"streams"` // only those that the client may read
	Next      string          `json:"next,omitempty"`
	EraseID   uint64          `json:"erase_id,omitempty"`

	BlockedUntil time.Time `json:"blocked_until,omitzero"`
	Unblocked    *bool     `json:"unblocked,omitempty"` // only for the parameter unblock: whether the folder had a block
}

type deletedStream struct {
	Name          stream.Name `json:"name"`
	SizeBytes     uint64      `json:"size_bytes"`
	DeletedBefore bool        `json:"deleted_before,omitempty"`
	HasForks      bool        `json:"has_forks,omitempty"` // forks keep its data unless it is erased
}

// NeedsDelete requires the permission for all names in the folder. A deletion of only the permitted
// streams would look complete. An authorisation service cannot grant it with its answer alone, because it may
// permit all requests for the path of the listing.
func (a *API) NeedsDelete(c *request.Context) ([]request.Permission, error) {
	if !c.Principal.CanSome(auth.Delete) {
		return []request.Permission{{Action: auth.Delete, Any: true}}, nil
	}
	if c.Principal.RequestOnly() {
		return []request.Permission{{Action: auth.Admin, Target: "the deletion of a folder"}}, nil
	}
	d, err := a.parseFolderDeletion(c.Request())
	return []request.Permission{{Action: auth.Delete, Pattern: &d.streams, Target: "all streams of this folder"}}, err
}

// parseFolderDeletion rejects unknown parameters, because a misspelt dry_run must not delete anything.
func (a *API) parseFolderDeletion(r *http.Request) (d folderDeletion, err error) {
	values, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return d, problem.Invalid("the query", "has an invalid escape sequence", "write a percent sign as %25")
	}
	for name, list := range values {
		switch name {
		case "prefix", "after", "limit", "erase", "dry_run", "block", "unblock", "token":
			if len(list) > 1 {
				return d, problem.Invalid("the parameter "+name, "is repeated", "send it once")
			}
		default:
			return d, problem.Invalid("the query", "has an unknown parameter", "use only prefix, erase, block, dry_run, limit and after")
		}
		if values.Has("unblock") && name != "unblock" && name != "token" {
			return d, problem.Invalid("the parameter unblock", "cannot be combined with "+name, "send only unblock=FOLDER")
		}
	}
	if d.onlyUnblocks = values.Has("unblock"); d.onlyUnblocks {
		d.prefix, d.streams, err = parseFolder(values, "unblock")
		return d, err
	}
	if d.prefix, d.streams, err = parseFolder(values, "prefix"); err != nil {
		return d, err
	}
	if d.blockSeconds, err = parseBlock(values, d.prefix); err != nil {
		return d, err
	}
	if d.after, err = parsePosition(a.Secret(), values.Get("after")); err != nil {
		return d, err
	}
	if d.limit, err = parseLimit(values, listLimitMax, listLimitMax); err != nil {
		return d, err
	}
	if d.erase, err = parseSwitch(values, "erase"); err != nil {
		return d, err
	}
	d.dryRun, err = parseSwitch(values, "dry_run")
	return d, err
}

// parseFolder returns the canonical prefix of the folder in a parameter, and the pattern of its streams. Some frameworks
// escape the slashes of a name, so %2F can end a folder too.
func parseFolder(values url.Values, name string) (prefix string, streams stream.Pattern, err error) {
	if prefix, err = stream.ParseNamePrefix(values.Get(name)); err != nil {
		return "", streams, err
	}
	pattern := stream.ExactPattern(stream.Name(prefix)).String()
	switch {
	case prefix == "":
		return "", streams, problem.Invalid("the parameter "+name, "is missing or empty", "name a folder, such as users/42/")
	case strings.HasSuffix(prefix, "/"):
		pattern += "*/**" // The name without the slash is not in the folder.
	case strings.HasSuffix(prefix, "%2F"):
		pattern += "*"
	default:
		return "", streams, problem.Invalid("the parameter "+name, "does not end with a slash",
			"add one, because users/4 would also select the streams of users/42")
	}
	if streams, err = stream.ParseCredentialPattern(pattern); err != nil {
		return "", streams, problem.Invalid("the parameter "+name, "is not a valid folder", err.Error())
	}
	return prefix, streams, nil
}

// Delete responds to DELETE /v1/streams. It handles one page, and a repeated request does no harm.
func (a *API) Delete(c *request.Context) error {
	ctx := c.Ctx()
	if err := c.RefusePrecondition(); err != nil {
		return err
	}
	d, err := a.parseFolderDeletion(c.Request())
	if err != nil {
		return err
	}
	if d.onlyUnblocks {
		return a.unblock(c, d)
	}
	blockedUntil, err := a.prepare(c, d)
	if err != nil {
		return err
	}
	if err := a.Replica.WaitUntilCurrent(ctx); err != nil {
		return err
	}
	page, err := replica.Scan(ctx, a.Replica, &c.Permit, func(database replica.Database) (deletionPage, error) {
		return a.scan(c, database, d)
	})
	if err != nil {
		return err
	}
	streams := page.Streams
	page.Streams, page.BlockedUntil = []deletedStream{}, blockedUntil
	if !d.dryRun {
		page.EraseID, err = request.InBulk(c, func(ctx context.Context) (uint64, error) {
			return d.execute(ctx, a.Replica, streams, page.Next == "")
		})
		if err != nil {
			return deletionError(err)
		}
	}
	for _, found := range streams {
		if !found.DeletedBefore {
			page.Deleted, page.SizeBytes = page.Deleted+1, page.SizeBytes+found.SizeBytes
		}
		if found.HasForks {
			page.WithForks++
		}
		if c.CanRead(found.Name) && (found.HasForks || !found.DeletedBefore) {
			page.Streams = append(page.Streams, found)
		}
	}
	return c.WriteJSON(http.StatusOK, page)
}

// prepare precedes the scan. The log orders the block with each creation, so a stream is either refused, or found by the
// scan. During an upgrade, prepare fails before anything is deleted.
func (a *API) prepare(c *request.Context, d folderDeletion) (blockedUntil time.Time, err error) {
	switch {
	case d.dryRun:
	case d.blockSeconds > 0:
		return a.block(c, d)
	case d.erase:
		_, err = a.submit(c, stream.AdvancePurge{})
	}
	return time.Time{}, err
}

// scan returns a page with all the next streams of the folder, including the deleted ones that forks still use.
func (a *API) scan(c *request.Context, database replica.Database, d folderDeletion) (page deletionPage, err error) {
	size, isPermitted := 0, true
	visit := func(name stream.Name, s *stream.State) bool {
		if len(page.Streams) == d.limit {
			page.Next = a.positionAfter(c, page.Streams[len(page.Streams)-1].Name)
			return false
		}
		page.Streams = append(page.Streams, deletedStream{name, sizeOf(s), s.SoftDeleted, s.ForkCount > 0 && s.StoredBytes() > 0})
		size += listedStreamBytes + 2*len(name)
		// After %2F, the pattern of the folder does not cover the names with a further slash.
		isPermitted = c.Principal == nil || name.IsRetired() || c.Principal.Can(auth.Delete, name)
		return isPermitted
	}
	err = database.List(d.prefix, d.after, visit)
	switch {
	case err == nil && !isPermitted:
		err = problem.LacksPattern.Text(fmt.Sprintf("%s may not delete all streams of this folder; this request has deleted none",
			c.Principal.Name))
	case err == nil && !c.Permit.ResponseMemory.Reserve(size):
		err = problem.ResponseMemory
	}
	return page, err
}

// execute deletes streams and updates their HasForks. After the last page of an erase, it returns its ID.
func (d folderDeletion) execute(ctx context.Context, r *replica.Replica, streams []deletedStream, isLast bool) (uint64, error) {
	err := forEachStream(ctx, streams, func(ctx context.Context, found *deletedStream) (err error) {
		if !found.DeletedBefore {
			_, err = r.Submit(ctx, stream.Delete{Name: found.Name})
		}
		return withoutRejection(err, stream.NotFound, stream.Gone)
	})
	if err == nil {
		err = r.WaitUntilCurrent(ctx)
	}
	if err != nil {
		return 0, err
	}
	err = forEachStream(ctx, streams, func(ctx context.Context, found *deletedStream) error {
		info, _, err := r.Info(found.Name)
		// A stream that has grown or was forked since the scan is kept too.
		found.HasForks = info.SoftDeleted && (found.HasForks || !found.DeletedBefore && info.Tail.Pos > 0)
		if err == nil && info.SoftDeleted && d.erase && !found.Name.IsRetired() {
			_, err = r.Erase(ctx, found.Name)
		}
		return withoutRejection(err, stream.NotFound, stream.NotDeleted)
	})
	if err != nil || !d.erase || !isLast {
		return 0, err
	}
	out, err := r.Submit(ctx, stream.Purge{})
	return out.Session, err
}

func forEachStream(ctx context.Context, streams []deletedStream, do func(context.Context, *deletedStream) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(folderCommandsMax)
	for i := range streams {
		group.Go(func() error {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			return do(ctx, &streams[i])
		})
	}
	return group.Wait()
}

// withoutRejection returns nil for the rejections that another client or an expiry causes.
func withoutRejection(err error, codes ...stream.Code) error {
	var rejection *stream.Rejection
	if errors.As(err, &rejection) && slices.Contains(codes, rejection.Code) {
		return nil
	}
	return err
}

// deletionError replaces errors that say that nothing was written.
func deletionError(err error) error {
	if errors.As(err, new(*stream.Rejection)) {
		return err
	}
	return problem.DeleteUnfinished.Wrap(err)
}

// AuditDelete names a deletion for the log.
func (a *API) AuditDelete(c *request.Context) (action string, attrs []any) {
	d, err := a.parseFolderDeletion(c.Request())
	attrs = []any{"prefix", logname.WithoutHashes(d.prefix)}
	if d.blockSeconds > 0 {
		attrs = append(attrs, "block_seconds", d.blockSeconds)
	}
	switch {
	case err != nil || d.dryRun:
		return "", nil
	case d.onlyUnblocks:
		return "unblock folder", attrs
	case d.erase:
		return "erase folder", attrs
	}
	return "delete folder", attrs
}
