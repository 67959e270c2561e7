package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"mainstem/httpapi/adminapi/wire"
	"mainstem/internal/shell"
)

// subscriptionCommands are the commands that use the subscriptions of a server.
type subscriptionCommands struct {
	*nodeClient
	basePath string // of the streams
	notes    io.Writer
}

func newSubscriptionCommand(in Invocation) *cobra.Command {
	s := &subscriptionCommands{nodeClient: newNodeClient(in), notes: in.Stderr}
	s.retries = &retryPolicy{warn: warnOfRetries((&notes{progress: in.Stderr}).note)}
	cmd := &cobra.Command{
		Use:   "subscription",
		Short: "Create, inspect and delete subscriptions",
		Long: "Create, inspect, pause and delete subscriptions, and move their cursors. If the cluster becomes unavailable, " +
			"the commands retry for up to 30 s where that is safe. Those that change many cursors wait until all are done, and " +
			"show their progress. Interrupting the wait does not stop the change.\n\n" +
			adminTokenHelp,
	}
	s.addFlags(cmd)
	cmd.PersistentFlags().StringVar(&s.basePath, "stream-base-path", streamPath,
		"`PATH` of the streams on the server")
	cmd.AddCommand(
		s.createCommand(), s.showCommand(), s.rewindCommand(), s.skipCommand(), s.setPatternsCommand(), s.setWebhookCommand(),
		s.pauseCommand(), s.resumeCommand(), s.setLeaseCommand(), s.deleteCommand(),
		&cobra.Command{
			Use: "list", Short: "List the subscriptions", Args: noArgs, Aliases: []string{"ls"},
			Long: "List the subscriptions with their status, backlog and workers, followed by any problems. The status is " +
				"failing if the handler fails on some streams, workers died if their leases keep expiring, " +
				"failed if a webhook or wake stream cannot be reached, " +
				"paused after `mainstem subscription pause`, no workers for an unattended backlog, and slow for a handler " +
				"call that has run for five minutes. The problems go to standard error. In scripts, use --json.",
			RunE: func(cmd *cobra.Command, _ []string) error { return s.list(cmd.Context()) },
		},
		&cobra.Command{
			Use: "rotate-key", Short: "Replace the key that signs webhooks", Args: noArgs,
			Long: "Rotate the webhook signing key. The old public key stays published for 24 hours, so that receivers can " +
				"still verify earlier webhooks.",
			RunE: func(cmd *cobra.Command, _ []string) error { return s.rotateKey(cmd.Context()) },
		},
	)
	return cmd
}

func (s *subscriptionCommands) path(id string) string { return subscriptionPath(s.basePath, id) }

func subscriptionPath(basePath, id string) string {
	return basePath + "/__ds/subscriptions/" + url.PathEscape(id)
}

func (s *subscriptionCommands) deleteCommand() *cobra.Command {
	var force bool
	var confirm confirmation
	cmd := &cobra.Command{
		Use: "delete ID", Short: "Delete a subscription", Args: argCount(1, 1), SuggestFor: []string{"rm", "remove"},
		Long: "Delete a subscription and its cursors. Stop its workers first: a worker that starts later creates the " +
			"subscription again, and handles every message again. The command therefore fails while the subscription " +
			"has workers. To stop the delivery and keep the cursors, use `mainstem subscription pause`.\n\n" +
			"On a terminal, the command asks for confirmation. A script needs --yes if the subscription has a backlog or timers.",
		RunE: func(cmd *cobra.Command, args []string) error { return s.delete(cmd, args[0], force, confirm) },
	}
	cmd.Flags().BoolVar(&force, "force", false, "delete it although it has workers; a killed worker is still listed for a while")
	confirm.addFlag(cmd)
	return cmd
}

// delete fails if the subscription does not exist. The server does not report this, because the
// protocol defines the deletion of a missing subscription as a success.
func (s *subscriptionCommands) delete(cmd *cobra.Command, id string, force bool, confirm confirmation) error {
	ctx := cmd.Context()
	body, err := s.request(ctx, http.MethodGet, s.path(id)+"?view=lag&max_streams=0", nil)
	if err != nil {
		return explainMissingSubscription(err)
	}
	var d subscriptionDetails
	if err := json.Unmarshal(body, &d); err != nil {
		return fmt.Errorf("decode the response: %w", err)
	}
	workers := slices.DeleteFunc(d.Workers, func(w subscriptionWorker) bool { return w.Absent })
	if len(workers) > 0 && !force {
		return fmt.Errorf("%s was not deleted, because it has %s, such as %s; a worker that restarts would create it again and "+
			"repeat all its messages; stop the workers first, and add --force if they were killed; to keep the cursors, run `%s`",
			id, withUnit(len(workers), "worker"), cellText(workers[0].Worker), shell.Command("mainstem subscription pause", id))
	}
	const repeats = "a worker that starts later would handle all messages again"
	if r := newSubscriptionReport(d, s.out); r.Pending+r.Waiting > 0 {
		err = confirm.require(cmd, fmt.Sprintf("would delete %s, and drop its backlog of %s\n%s", id, r.backlog(), repeats), "delete it")
	} else {
		err = confirm.askOnTerminal(cmd, fmt.Sprintf("would delete %s and its cursors\n%s", id, repeats))
	}
	if err != nil {
		return err
	}
	if _, err := s.request(ctx, http.MethodDelete, s.path(id), nil); err != nil {
		return err
	}
	return s.printDone("deleted " + id)
}

// rotateKey is not repeated after an unknown outcome, which could rotate the key twice.
func (s *subscriptionCommands) rotateKey(ctx context.Context) error {
	response, err := s.requestWith(ctx, false, http.MethodPost, wire.RotateKeyPath, nil)
	if err != nil {
		return err
	}
	return printLine(s.out, s.json, json.RawMessage(response), "key replaced")
}

// explainMissingSubscription replaces the server's remedy, which is meant for HTTP clients.
func explainMissingSubscription(err error) error {
	if e, ok := errors.AsType[*statusError](err); ok && e.status == http.StatusNotFound {
		e.message = strings.Replace(e.message, "create it with PUT", "check the ID with `mainstem subscription list`", 1)
	}
	return err
}

func orDash(s *string) string {
	if s == nil {
		return "-"
	}
	return cellText(*s)
}
