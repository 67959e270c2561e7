package client

import (
	"context"
	"errors"
	"net/http"
	"time"

	"mainstem/internal/tasks"
)

// A new cluster needs a moment to reach its feature level, so the client probes several times.
const (
	idProbesMax  = 4
	idProbePause = time.Second
)

var (
	errNoIDs     = errors.New("the cluster does not support message IDs; upgrade all its nodes, and remove cluster.max_feature_level")
	errIgnoredID = errors.New("the append was stored, but the server has not confirmed its ID, so it may be a duplicate; " +
		"upgrade all nodes, and let each proxy pass Stream-Message-Id and Stream-Duplicate")
)

// doWithID is do for an append with an ID, which older nodes and other servers would ignore.
func (c *Client) doWithID(ctx context.Context, r request) (*http.Response, error) {
	if err := c.requireIDs(ctx, r.url); err != nil {
		return nil, err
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
