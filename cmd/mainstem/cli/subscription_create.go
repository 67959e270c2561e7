package cli

import (
	"cmp"
	"errors"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"mainstem/stream/subs"
)

// subscriptionCreation holds the flags of `mainstem subscription create`.
type subscriptionCreation struct {
	patternFlags
	webhook, wakeStream, description, from string
	streams, wakeOn                        []string
	minInterval, lease                     time.Duration
}

func (s *subscriptionCommands) createCommand() *cobra.Command {
	var c subscriptionCreation
	cmd := &cobra.Command{
		Use: "create ID", Short: "Create a subscription", Args: argCount(1, 1), SuggestFor: []string{"add", "new"},
		Long: "Create a subscription. By default, workers fetch its messages. With --webhook, the server calls a URL " +
			"when there is new data, and with --wake-stream it appends a wake event to a stream.\n\n" +
			"Workers that fetch also get the existing messages, as with `consume` in the libraries. Webhooks and wake " +
			"streams report only new data. --from changes this. If the subscription already exists with the same " +
			"settings, the command succeeds without changing it.",
		Example: "  mainstem subscription create mailer --pattern 'orders/*'\n" +
			"  mainstem subscription create answers --pattern 'runs/**' --wake-on close \\\n" +
			"    --webhook https://example.com/hook\n" +
			"  mainstem subscription create jobs --pattern 'jobs/*' --wake-stream wake/jobs \\\n" +
			"    --min-interval 5s",
		RunE: func(cmd *cobra.Command, args []string) error {
			// An empty value often comes from a missing shell variable, and must not select another type.
			if c.webhook+c.wakeStream == "" && (cmd.Flags().Changed("webhook") || cmd.Flags().Changed("wake-stream")) {
				return errors.New("--webhook or --wake-stream is empty; give it a value, or omit it for workers that fetch")
			}
			body, err := c.body()
			if err != nil {
				return err
			}
			if err := s.changeInSteps(cmd.Context(), true, http.MethodPut, args[0], "", body); err != nil {
				return err
			}
			if s.json {
				return s.show(cmd.Context(), s.path(args[0]), nil, nil)
			}
			return s.printDone("created " + args[0])
		},
	}
	f := cmd.Flags()
	c.addFlags(cmd)
	f.StringSliceVar(&c.streams, "streams", nil, "stream `NAMES`, in addition to or instead of the pattern")
	f.StringVar(&c.webhook, "webhook", "", "`URL` that receives the wakes")
	f.StringVar(&c.wakeStream, "wake-stream", "", "`NAME` of a JSON stream that receives the wakes; you create this stream")
	f.StringSliceVar(&c.wakeOn, "wake-on", []string{"append"}, "`EVENTS` that cause a wake: append, close, or append,close")
	f.DurationVar(&c.minInterval, "min-interval", 0, "minimum `DURATION` between wakes, up to 24h")
	f.DurationVar(&c.lease, "lease", subs.LeaseTTLDefault, "lease `DURATION`, within which a worker must acknowledge or renew, from 1s to 10m")
	f.StringVar(&c.from, "from", "", "starting `POSITION` in existing streams: now or start (default: start for workers that fetch, else now)")
	f.StringVar(&c.description, "description", "", "free `TEXT` to show to operators")
	return cmd
}

// body returns the body of the PUT (§6.2).
func (c subscriptionCreation) body() (map[string]any, error) {
	wakeOn, rejection := subs.ParseWakeOn(c.wakeOn)
	isFetch := c.webhook == "" && c.wakeStream == ""
	switch {
	case len(c.patterns) == 0 && len(c.streams) == 0:
		return nil, errors.New("no stream is selected; use --pattern, --streams, or both")
	case len(c.streams) > 0 && len(c.patterns)+len(c.exclude) > 1:
		return nil, errors.New("--streams cannot be combined with a list of patterns; pass each name as a further --pattern")
	case c.webhook != "" && c.wakeStream != "":
		return nil, errors.New("use either --webhook or --wake-stream")
	case isFetch && len(c.patterns) == 0:
		return nil, errors.New("workers that fetch need --pattern; add it, or use --webhook or --wake-stream")
	case isFetch && c.minInterval != 0:
		return nil, errors.New("--min-interval applies only to wakes; omit it, or use --webhook or --wake-stream")
	case rejection != nil:
		return nil, errors.New("--wake-on: use append, close, or append,close")
	case c.from != "" && c.from != "now" && c.from != "start":
		return nil, errors.New("--from: use now or start")
	case c.minInterval < 0 || c.minInterval > subs.MinIntervalMax:
		return nil, errors.New("--min-interval: use a duration from 0 to 24h")
	case c.lease < subs.LeaseTTLMin || c.lease > subs.LeaseTTLMax:
		return nil, errors.New("--lease: use a duration from 1s to 10m")
	}
	body := map[string]any{"type": subs.PullWake.String(), "streams": c.streams,
		"wake_stream": c.wakeStream, "wake_on": wakeOn.Events(), "min_interval_ms": c.minInterval.Milliseconds(),
		"lease_ttl_ms": c.lease.Milliseconds(), "description": c.description, "from": cmp.Or(c.from, "now")}
	if len(c.patterns) == 1 && len(c.exclude) == 0 {
		body["pattern"] = c.patterns[0]
	} else {
		body["patterns"], body["exclude"] = c.patterns, c.exclude
	}
	if isFetch {
		body["type"], body["from"] = subs.FetchOnly.String(), cmp.Or(c.from, "start")
	} else if c.webhook != "" {
		body["type"], body["webhook"] = subs.Webhook.String(), map[string]string{"url": c.webhook}
	}
	return body, nil
}
