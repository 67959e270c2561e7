package cli

import (
	"context"
	"fmt"
	"net/http"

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
		"what it lacks and fails if it has other data, skip keeps it, replace replaces it unless it has forks")
}

func (p conflictPolicy) check() error {
	if p != conflictSkip && p != conflictFail && p != conflictReplace {
		return fmt.Errorf("--on-conflict %s: use skip, fail or replace", p)
	}
	return nil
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
