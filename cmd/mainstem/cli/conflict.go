package cli

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"mainstem/client"
	"mainstem/cmd/mainstem/migrate"
)

// conflictPolicy is the value of --on-conflict: it decides what import and restore do with a stream
// that exists.
type conflictPolicy string

const (
	conflictSkip    conflictPolicy = "skip"
	conflictFail    conflictPolicy = "fail"
	conflictReplace conflictPolicy = "replace"
)

func (p *conflictPolicy) addFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar((*string)(p), "on-conflict", string(conflictFail), "`ACTION` for a stream that exists: fail appends "+
		"what it lacks and fails if it has other data, skip does the same but keeps a stream with other data, "+
		"replace deletes and replaces it unless it has forks")
}

func (p conflictPolicy) check() error {
	if p != conflictSkip && p != conflictFail && p != conflictReplace {
		return fmt.Errorf("--on-conflict %s: use skip, fail or replace", p)
	}
	return nil
}

// confirmCopy asks on a terminal if the policies can drop or repeat messages. A script confirms this with the flags themselves.
func (c *confirmation) confirmCopy(cmd *cobra.Command, onConflict conflictPolicy, onReplay replayPolicy) error {
	var effects []string
	if onConflict == conflictReplace {
		effects = append(effects, "would delete existing streams to replace them, and lose the messages that only the target has")
	}
	switch onReplay {
	case replaySkip:
		effects = append(effects, "subscriptions would drop the copied messages, including those that they have never handled")
	case replayDeliver:
		effects = append(effects, "subscriptions would deliver the copied messages, and so repeat those that they have handled")
	case replayFail:
	}
	if len(effects) == 0 {
		return nil
	}
	return c.askOnTerminal(cmd, strings.Join(effects, "\n"))
}

// streamExists returns false for a deleted stream, and an error if such a stream blocks the name.
func streamExists(ctx context.Context, c *client.Client, name string) (bool, error) {
	_, err := c.Head(ctx, name)
	switch rejectionOf(err).Status {
	case http.StatusGone:
		return false, migrate.CheckDeleted(ctx, c, name)
	case http.StatusNotFound:
		return false, nil
	}
	return err == nil, err
}
