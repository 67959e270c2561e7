package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"mainstem/client"
	"mainstem/stream"
)

// closedBefore is a cause for confirmLabels.
const closedBefore = "the stream was closed before"

// addLabelFlag adds --label, whose values become one change of labels.
func addLabelFlag(cmd *cobra.Command, change *client.Labels, usage string) {
	values := map[string]string{}
	cmd.Flags().Func("label", usage+"; you can repeat this flag", func(text string) error {
		key, value, hasValue := strings.Cut(text, "=")
		if !hasValue {
			return errors.New("use KEY=VALUE, or KEY= to remove a label")
		}
		values[key] = value
		*change = client.LabelsOf(values)
		_, err := stream.ParseLabels(string(*change))
		return err
	})
}

// confirmLabels returns a conflict if a stream lacks a change of labels. The server accepts a repeated creation or close
// and ignores its labels, so that a late retry overwrites nothing. cause describes this case.
func (s *streamCommands) confirmLabels(ctx context.Context, c *client.Client, name string, change client.Labels, cause string) error {
	if change == "" {
		return nil
	}
	info, err := c.Head(ctx, name)
	if err != nil { // The write has succeeded, and its credential may not permit reads.
		s.note("warning: the labels are not stored if %s, and the check has failed: %v", cause, err)
		return nil
	}
	stored := info.Labels.Map()
	for key, value := range change.Map() {
		if stored[key] != value {
			return fmt.Errorf("%w: the labels of %s are unchanged, because %s; to change them, use `mainstem stream update --label`",
				client.ErrConflict, name, cause)
		}
	}
	return nil
}

// formatLabels returns one line that cannot control a terminal. A value is in quotes unless it is one visible word.
func formatLabels(labels client.Labels) string {
	values := labels.Map()
	pairs := slices.Sorted(maps.Keys(values))
	for i, key := range pairs {
		pairs[i] = quotedUnlessPlain(key) + "=" + quotedUnlessPlain(values[key])
	}
	return strings.Join(pairs, " ")
}

func quotedUnlessPlain(text string) string {
	quoted := strconv.Quote(text)
	if quoted[1:len(quoted)-1] != text || strings.Contains(text, " ") {
		return quoted
	}
	return text
}
