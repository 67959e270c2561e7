package client

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"mainstem/internal/tasks"
)

// A new cluster needs a moment to reach its feature level, so the client probes several times.
const (
	idProbesMax  = 4
	idProbePause = time.Second
)

const (
	idBytesMax     = 1024
	idsMax         = 256  // in one append
	idListBytesMax = 4096 // without the counts; many proxies refuse a header above 8 KiB
)

var (
	errNoIDs     = errors.New("the cluster does not support message IDs; upgrade all its nodes, and remove cluster.max_feature_level")
	errIgnoredID = errors.New("the append was stored, but the server has not confirmed its ID, so it may be a duplicate; " +
		"use a Mainstem server, and let each proxy pass Stream-Message-Id, Stream-Message-Ids and Stream-Duplicate")
)

// doWithID is do for an append with an ID, which other servers would ignore.
func (c *Client) doWithID(ctx context.Context, r request) (*http.Response, error) {
	if !r.isUncertain { // A node that has granted a direct ticket supports IDs.
		if err := c.requireIDs(ctx, r.url); err != nil {
			return nil, err
		}
	}
	res, err := c.do(ctx, r)
	if err != nil {
		return nil, err
	}
	isConfirmed := res.Header.Get("Stream-Duplicate") != ""
	c.supportsIDs.Store(isConfirmed)
	if !isConfirmed {
		return nil, errors.Join(errIgnoredID, res.Body.Close())
	}
	return res, nil
}

func (c *Client) requireIDs(ctx context.Context, target string) error {
	for probes := 1; !c.supportsIDs.Load(); probes++ {
		if isMissing, err := c.probeExtension(ctx, target, "message-ids"); !isMissing {
			return err
		}
		if probes == idProbesMax || c.retryTimeout < 0 {
			return errNoIDs
		}
		if err := tasks.Sleep(ctx, idProbePause); err != nil {
			return err
		}
	}
	return nil
}

// escapeID returns an ID in the form for Stream-Message-Ids, in which a plus sign is not a space.
func escapeID(id string) string { return strings.ReplaceAll(url.QueryEscape(id), "+", "%20") }

func startsWithID(ids []string) bool { return len(ids) > 0 && ids[0] != "" }

// batchLength returns how many of the first messages can share an append. Either all of them have an ID, or none has.
func batchLength(ids []string) int {
	size, hasIDs := 0, startsWithID(ids)
	for i, id := range ids {
		size += len(id)
		if (id != "") != hasIDs || hasIDs && (i == idsMax || size > idListBytesMax) {
			return i
		}
	}
	return len(ids)
}

// headerWithIDs returns the header of an append with one message for each escaped ID.
func headerWithIDs(contentType string, ids []string, messages [][]byte) http.Header {
	entries, countsBytes := make([]string, len(ids)), !isJSON(contentType)
	for i, id := range ids {
		count := 1
		if countsBytes {
			count = len(messages[i])
		}
		entries[i] = id + "=" + strconv.Itoa(count)
	}
	return http.Header{"Content-Type": {contentType}, "Stream-Message-Ids": {strings.Join(entries, ",")}}
}
