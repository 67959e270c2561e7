package subscriptions

import (
	"fmt"
	"net/http"

	"mainstem/httpapi/request"
	"mainstem/stream"
	"mainstem/stream/subs"
)

// The requests in this file let operators move cursors. They are extensions of the protocol.

// cursorRequest is the body of a rewind or a skip.
type cursorRequest struct {
	Stream string  `json:"stream"`
	Folder *string `json:"prefix"`
	Offset string  `json:"offset"`
	All    bool    `json:"all"`
}

// rewind responds to POST of rewind. It moves one cursor back, those of a folder, or all.
func (a *API) rewind(c *request.Context, id subs.ID) error {
	var q cursorRequest
	if err := parseJSON(c, &q); err != nil {
		return err
	}
	if q.All || q.Folder != nil {
		return a.moveCursors(c, subs.RewindAll{ID: id}, q)
	}
	name, rejection := subs.ParsePath(q.Stream)
	if rejection != nil {
		return rejection
	}
	cmd := subs.Rewind{ID: id, Stream: name}
	at, index := positionOf(q.Offset, stream.TimePosition), positionOf(q.Offset, stream.IndexPosition)
	switch {
	case at != nil:
		to, isDone, err := a.findTime(c, id, name, *at)
		if err != nil {
			return err
		}
		if cmd.To = &to; !isDone {
			return c.WriteNoContent()
		}
	case index != nil && a.Groups != nil:
		if _, _, err := a.findLink(c, id, name); err != nil {
			return err
		}
		to, done, err := a.findMessage(name, index.Number)
		if err != nil {
			return err
		}
		cmd.To, cmd.Done = &to, done
	case q.Offset != "-1":
		to, err := stream.ParseOffset(q.Offset)
		if err != nil {
			return &subs.Rejection{Code: subs.InvalidOffset, Detail: "offset is missing or malformed; " +
				"use a Stream-Next-Offset of the stream, index:NUMBER, a time such as time:2026-12-26T10:00:00Z, or -1 for its start"}
		}
		cmd.To = &to
	}
	return a.operate(c, cmd)
}

func (a *API) findMessage(name stream.Name, index uint64) (to stream.Offset, done uint64, err error) {
	to, done, err = a.Groups.FindMessage(name, index)
	if isRejection(err) {
		err = subs.CursorNotMoved(name, err.Error())
	}
	return to, done, err
}

// moveCursors rewinds or skips many streams.
func (a *API) moveCursors(c *request.Context, cmd subs.RewindAll, q cursorRequest) (err error) {
	at := positionOf(q.Offset, stream.TimePosition)
	switch {
	case q.Stream != "" || q.All && q.Folder != nil:
		return invalidRequest("the request names its streams twice; send only one of stream, prefix and all")
	case at != nil:
		cmd.To = max(at.At, 1)
	case cmd.Skips && q.Offset != "now":
		return invalidRequest("a skip of a folder needs an offset; use now to drop its whole backlog, or a time such as time:2026-12-26T10:00:00Z")
	case !cmd.Skips && q.Offset != "" && q.Offset != "-1":
		return invalidRequest("this offset belongs to one stream; omit offset, or use a time such as time:2026-12-26T10:00:00Z")
	}
	if q.Folder != nil {
		if cmd.Folder, err = parseFolder(*q.Folder); err != nil {
			return err
		}
		if err := a.checkFolder(c, cmd.ID, cmd.Folder); err != nil {
			return err
		}
	}
	return a.operateInSteps(c, cmd)
}

// checkFolder keeps a misspelt folder from looking like a success.
func (a *API) checkFolder(c *request.Context, id subs.ID, folder string) error {
	sub, err := a.find(c.Ctx(), id)
	if err != nil {
		return err
	}
	count, err := a.Subscriptions.CountLinks(sub.Number, folder, 1)
	if err == nil && count == 0 {
		return &subs.Rejection{Code: subs.InvalidOffset, Detail: "the subscription has no streams in this folder; check its name"}
	}
	return err
}

// positionOf returns nil unless the text is a position of this kind.
func positionOf(text string, kind stream.PositionKind) *stream.Position {
	if p, _ := stream.ParsePosition(text); p != nil && p.Kind == kind {
		return p
	}
	return nil
}

// findTime returns the start of the first append from a time on, and whether there is one that the cursor has reached.
func (a *API) findTime(c *request.Context, id subs.ID, name stream.Name, at stream.Position) (to stream.Offset, isDone bool, err error) {
	_, link, err := a.findLink(c, id, name)
	if err != nil {
		return to, false, err
	}
	session := a.Replica.NewSession(&c.Permit)
	to, err = session.Resolve(c.Ctx(), name, at)
	return to, to != link.Tail && to.Pos <= link.Resume.Pos && !link.Trimmed, err
}

func (a *API) findLink(c *request.Context, id subs.ID, name stream.Name) (sub *subs.Subscription, link subs.LinkInfo, err error) {
	if sub, err = a.find(c.Ctx(), id); err != nil {
		return nil, link, err
	}
	link, ok, err := a.Subscriptions.Link(sub.Number, name)
	if err == nil && !ok {
		err = subs.CursorNotMoved(name, "the subscription is not linked to it")
	}
	return sub, link, err
}

// skip responds to POST of skip. It moves one cursor forward, or those of a folder.
func (a *API) skip(c *request.Context, id subs.ID) error {
	var q cursorRequest
	if err := parseJSON(c, &q); err != nil {
		return err
	}
	if q.Folder != nil {
		return a.moveCursors(c, subs.RewindAll{ID: id, Skips: true}, q)
	}
	name, rejection := subs.ParsePath(q.Stream)
	if rejection != nil {
		return rejection
	}
	sub, link, err := a.findLink(c, id, name)
	if err != nil {
		return err
	}
	from, hasIndexes := a.nextIndex(link)
	cmd := subs.Skip{ID: id, To: subs.Cursor{Stream: name}}
	isStuckGone := link.Trimmed && (link.Work.Attempts > 0 || link.Work.Trimmed || link.Work.Hold != subs.NotHeld)
	switch index := positionOf(q.Offset, stream.IndexPosition); {
	case q.Offset == "" && !link.Pending && link.Work.Hold != subs.Waiting:
		err = subs.CursorNotMoved(name, "nothing is pending")
	case q.Offset == "now", q.Offset == "" && link.Resume == link.Tail: // Only the close can be left.
		cmd.To.Offset, cmd.To.Closed = link.Tail, link.Closed
	case q.Offset == "" && isStuckGone:
		cmd.To.Offset = link.Resume // The failed or hung message is gone, and the next one has not been tried.
	case index != nil && hasIndexes:
		cmd.To.Offset, cmd.Done, err = a.findMessage(name, index.Number)
	case q.Offset != "":
		if cmd.To.Offset, err = stream.ParseOffset(q.Offset); err != nil {
			err = subs.CursorNotMoved(name, "offset is malformed; use a Stream-Next-Offset of the stream, index:NUMBER, or now for its end")
		}
	case hasIndexes && isFetched(sub, link):
		cmd.To.Offset, cmd.Done, err = a.Groups.FindMessage(name, from+1)
	default: // The worker of a wake would get the rest of an append together with its start.
		cmd.To.Offset, err = a.endOfNextAppend(c, link)
	}
	if err != nil {
		return err
	}
	if q.Offset == "" && !isStuckGone && !isFailedOrRunning(sub, link) {
		return refuseSkip(cmd, link, from)
	}
	if _, err := a.submit(c.Ctx(), cmd); err != nil {
		return err
	}
	body := skipBody{AckedOffset: cmd.To.Offset.String()}
	if to, ok := a.nextIndex(subs.LinkInfo{Name: name, Resume: cmd.To.Offset}); ok && hasIndexes {
		body.Skipped = new(max(to+cmd.Done, from) - from)
	}
	return c.WriteJSON(http.StatusOK, body)
}

// isFetched reports whether the work on a stream is leased by message, and not with a wake.
func isFetched(sub *subs.Subscription, link subs.LinkInfo) bool {
	return sub.Group.IsFetched || sub.Config.Kind == subs.FetchOnly || link.Work.Hold != subs.NotHeld
}

// isFailedOrRunning reports whether a worker has tried the next message of a stream. A wake shows this only for all its streams.
func isFailedOrRunning(sub *subs.Subscription, link subs.LinkInfo) bool {
	if isFetched(sub, link) {
		return link.Work.IsFailing() || link.Work.Hold == subs.Leased || link.Work.Hold == subs.Waiting
	}
	return sub.Phase != subs.Idle && sub.Phase != subs.Announced
}

// refuseSkip keeps a repeated skip from dropping a valid message. It names the offset that does drop message number next.
func refuseSkip(cmd subs.Skip, link subs.LinkInfo, next uint64) error {
	offset := cmd.To.Offset.String()
	if link.Resume == link.Tail {
		offset = "now"
	} else if cmd.Done > 0 {
		offset = fmt.Sprint("index:", next+1)
	}
	return subs.CursorNotMoved(link.Name, "its next message has not failed and is not running, so an earlier skip may have worked; "+
		"to drop it anyway, use the offset "+offset)
}

type skipBody struct {
	AckedOffset string  `json:"acked_offset"`
	Skipped     *uint64 `json:"skipped,omitempty"` // nil if the stream has no indexes
}

func (a *API) endOfNextAppend(c *request.Context, link subs.LinkInfo) (stream.Offset, error) {
	chunk, err := a.Replica.ReadChunk(c.Ctx(), link.Name, stream.FromOffset(link.Resume), 1, &c.Permit, &c.Permit.ResponseMemory)
	if chunk.Release != nil {
		chunk.Release()
	}
	return stream.Offset{Incarnation: chunk.Next.Incarnation, Pos: chunk.Next.Pos}, err
}
