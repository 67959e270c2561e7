package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"mainstem/httpapi/adminapi/wire"
)

// subscriptionCommands are the commands that use the subscriptions of a server.
type subscriptionCommands struct {
	*nodeClient
	basePath string // of the streams
	notes    io.Writer
}

func newSubscriptionCommand(in Invocation) *cobra.Command {
	s := &subscriptionCommands{nodeClient: newNodeClient(in), notes: in.Stderr}
	cmd := &cobra.Command{
		Use:   "subscription",
		Short: "Create, inspect and delete subscriptions",
		Long: "Create, inspect and delete subscriptions, and move their cursors.\n\n" +
			adminTokenHelp,
	}
	s.addFlags(cmd)
	cmd.PersistentFlags().StringVar(&s.basePath, "stream-base-path", streamPath,
		"`PATH` of the streams on the server")
	cmd.AddCommand(
		s.createCommand(), s.rewindCommand(), s.skipCommand(), s.setWebhookCommand(),
		&cobra.Command{
			Use: "list", Short: "List the subscriptions", Args: noArgs, Aliases: []string{"ls"},
			Long: "List the subscriptions. The status is failed if wakes cannot be delivered, and failing if a handler fails on some " +
				"streams. HOLDER is the worker that has claimed the wake, or the number of workers that fetch.",
			RunE: func(cmd *cobra.Command, _ []string) error { return s.list(cmd.Context()) },
		},
		&cobra.Command{
			Use: "show ID", Short: "Show a subscription with its workers, stuck streams and cursors", Args: argCount(1, 1),
			Long: "Show a subscription with its workers, stuck streams and cursors. A stream is stuck if its next message has failed, " +
				"or if its worker has reported no progress for five seconds.",
			RunE: func(cmd *cobra.Command, args []string) error {
				var d subscriptionDetails
				return s.show(cmd.Context(), s.path(args[0]), &d, func() error { return s.printDetails(d) })
			},
		},
		&cobra.Command{
			Use: "delete ID", Short: "Delete a subscription", Args: argCount(1, 1), SuggestFor: []string{"rm",
				"remove"},
			Long: "Delete a subscription and its cursors. Any further acknowledgements from its workers are rejected.",
			RunE: func(cmd *cobra.Command, args []string) error { return s.delete(cmd.Context(), args[0]) },
		},
		&cobra.Command{
			Use: "rotate-key", Short: "Replace the key that signs webhooks", Args: noArgs,
			Long: "Rotate the webhook signing key. The old public key stays published for 24 hours, so that receivers can " +
				"still verify earlier webhooks.",
			RunE: func(cmd *cobra.Command, _ []string) error {
				return s.change(cmd.Context(), http.MethodPost, wire.RotateKeyPath, nil, "key replaced")
			},
		},
	)
	return cmd
}

func (s *subscriptionCommands) path(id string) string {
	return s.basePath + "/__ds/subscriptions/" + url.PathEscape(id)
}

// subscriptionSummary is an element of the list of subscriptions.
type subscriptionSummary struct {
	ID, Type, Status string
	Pattern, Holder  *string
	PendingStreams   uint64 `json:"pending_streams"`
	Generation       uint64
	Retries          uint32
	NextAttemptAt    *int64 `json:"next_attempt_at"` // in milliseconds since 1970
	LastError        string `json:"last_error"`
	Workers          int    `json:"worker_count"`
	FailingStreams   uint64 `json:"failing_streams"`
}

func (s *subscriptionCommands) list(ctx context.Context) error {
	all, err := s.allPages(ctx)
	if err != nil {
		return err
	}
	if s.json {
		return json.NewEncoder(s.out).Encode(map[string]any{"subscriptions": all})
	}
	w := newTable(s.out)
	fmt.Fprintln(w, "ID\tTYPE\tPATTERN\tSTATUS\tPENDING\tGENERATION\tHOLDER\tRETRIES\tNEXT ATTEMPT\tLAST ERROR")
	for _, raw := range all {
		var sub subscriptionSummary
		if err := json.Unmarshal(raw, &sub); err != nil {
			return fmt.Errorf("decode the response: %w", err)
		}
		next := "-"
		if sub.NextAttemptAt != nil {
			next = time.UnixMilli(*sub.NextAttemptAt).UTC().Format(time.RFC3339)
		}
		if sub.Holder == nil && sub.Workers > 0 {
			sub.Holder = new(fmt.Sprintf("workers:%d", sub.Workers)) // Scripts split the row at spaces.
		}
		if sub.LastError == "" && sub.FailingStreams > 0 {
			sub.LastError = withUnit(sub.FailingStreams, "failing stream") + "; see `mainstem subscription show`"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%d\t%d\t%s\t%d\t%s\t%s\n",
			cellText(sub.ID), sub.Type, orDash(sub.Pattern), subscriptionStatus(sub.Status, sub.FailingStreams), sub.PendingStreams, sub.Generation,
			orDash(sub.Holder), sub.Retries, next, cellText(cmp.Or(sub.LastError, "-")))
	}
	return w.Flush()
}

func (s *subscriptionCommands) allPages(ctx context.Context) ([]json.RawMessage, error) {
	all := []json.RawMessage{}
	for after := ""; ; {
		body, err := s.request(ctx, http.MethodGet, s.basePath+"/__ds/subscriptions?after="+after, nil)
		if err != nil {
			return nil, err
		}
		var page struct {
			Subscriptions []json.RawMessage
			Next          string
		}
		if err := json.Unmarshal(body, &page); err != nil {
			return nil, fmt.Errorf("decode the response: %w", err)
		}
		all = append(all, page.Subscriptions...)
		if after = page.Next; after == "" {
			return all, nil
		}
	}
}

// delete fails if the subscription does not exist. The server does not report this, because the
// protocol defines the deletion of a missing subscription as a success.
func (s *subscriptionCommands) delete(ctx context.Context, id string) error {
	if _, err := s.request(ctx, http.MethodGet, s.path(id), nil); err != nil {
		return err
	}
	if _, err := s.request(ctx, http.MethodDelete, s.path(id), nil); err != nil {
		return err
	}
	return s.printDone("deleted " + id)
}

// subscriptionStatus adds failing handlers to the protocol's status, which covers only the delivery of wakes.
func subscriptionStatus(status string, failingStreams uint64) string {
	if status == "active" && failingStreams > 0 {
		return "failing"
	}
	return status
}

func orDash(s *string) string {
	if s == nil {
		return "-"
	}
	return cellText(*s)
}
