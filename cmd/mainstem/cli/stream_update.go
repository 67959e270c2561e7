package cli

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"mainstem/client"
	"mainstem/internal/bytesize"
	"mainstem/node/settings"
	"mainstem/stream"
)

func (s *streamCommands) updateCommand() *cobra.Command {
	var o client.UpdateOptions
	var labels client.Labels
	cmd := &cobra.Command{
		Use: "update NAME...", Short: "Update stream labels, TTL or retention (Mainstem only)",
		Long: "Change the labels, TTL or retention of streams. Pass none to remove a limit. --ttl and --expires-at " +
			"replace all expiry settings, including the TTL after close. Other settings keep their values.",
		Example: "  mainstem stream update runs/42 --ttl none\n" +
			"  mainstem stream update chat/1 --label title=Trip --label draft=\n" +
			"  mainstem stream update logs/app --retain-age 7d",
		Args: argCount(1, 1000), SuggestFor: []string{"patch", "set", "expire", "label"},
		RunE: s.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			if o == (client.UpdateOptions{}) && labels == "" {
				return errors.New("nothing to change; add --label, --ttl, --expires-at, --ttl-after-close, --retain-bytes or --retain-age")
			}
			var errs []error
			for _, name := range args {
				info, err := update(ctx, c, name, o, labels)
				if err == nil {
					err = s.printResult(info, "updated %s", name)
				} else {
					err = fmt.Errorf("%s: %w", name, err)
				}
				errs = append(errs, err)
			}
			return errors.Join(errs...)
		}),
	}
	addLabelFlag(cmd, &labels, "set the label `KEY=VALUE`, or remove it with an empty value")
	f := cmd.Flags()
	f.Func("ttl", "delete the stream this `DURATION` after its last read or write", valueOrNone(&o.TTL, parseWholeSeconds))
	f.Func("expires-at", "delete the stream at this `TIME`, such as 2027-01-31T12:00:00Z",
		valueOrNone(&o.ExpiresAt, func(text string) (time.Time, error) {
			at, ok := stream.ParseTime(text)
			if !ok {
				return at, errors.New("use " + stream.TimeExamples + ", or none")
			}
			if !at.After(time.Now()) {
				return at, errors.New("this time has passed, so the stream would be deleted at once; to do that, use `mainstem stream delete`")
			}
			return at, nil
		}))
	f.Func("ttl-after-close", "use this `DURATION` as the TTL after the stream is closed",
		valueOrNone(&o.TTLAfterClose, parseWholeSeconds))
	f.Func("retain-bytes", "keep at least this `SIZE` of the newest data, such as 1GiB, and delete older data",
		valueOrNone(&o.RetentionBytes, bytesize.Parse))
	f.Func("retain-age", "delete data that is older than this `DURATION`", valueOrNone(&o.RetentionAge, parseWholeSeconds))
	return cmd
}

// update changes the labels and the other values in separate requests, because they need different permissions.
func update(ctx context.Context, c *client.Client, name string, o client.UpdateOptions, labels client.Labels) (client.Info, error) {
	if labels != "" {
		info, err := c.SetLabels(ctx, name, labels)
		if err != nil || o == (client.UpdateOptions{}) {
			return info, err
		}
	}
	return c.Update(ctx, name, o)
}

// valueOrNone returns the parser of a flag that stores a value, or the zero value for the word none.
func valueOrNone[T any](field **T, parse func(string) (T, error)) func(string) error {
	return func(text string) (err error) {
		if *field = new(T); !strings.EqualFold(text, "none") {
			**field, err = parse(text)
		}
		return err
	}
}

// parseWholeSeconds accepts the same durations as other flags, but no fraction of a second.
func parseWholeSeconds(text string) (time.Duration, error) {
	if _, err := strconv.ParseUint(text, 10, 64); err == nil {
		text += "s"
	}
	d, err := settings.ParseDuration(text)
	if err == nil && (d < 0 || d%time.Second != 0) {
		err = errors.New("use whole seconds, or none")
	}
	return d, err
}
