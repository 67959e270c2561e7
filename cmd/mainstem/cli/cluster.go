package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"mainstem/cluster"
	"mainstem/httpapi/adminapi/wire"
)

func newClusterCommand(in Invocation) *cobra.Command {
	n := newNodeClient(in)
	cmd := &cobra.Command{
		Use:   "cluster",
		Short: "Inspect and manage cluster membership",
		Long: "Show and change the members of a cluster. Every node accepts the commands; the leader executes them.\n\n" +
			adminTokenHelp,
	}
	n.addFlags(cmd)
	cmd.AddCommand(n.withWatch(in, n.statusCommand()), n.joinCommand(), n.removeCommand(), n.scaleDownCommand(),
		n.transferCommand(), n.overviewCommand(), n.repairTimeCommand(), newTokenCommand(in))
	return cmd
}

func (n *nodeClient) statusCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "status",
		Short: "Show the members, the leader and the failure tolerance",
		Long: "Show the members of the cluster, the leader, and how many voters can fail before the cluster stops " +
			"accepting writes. LAG is the number of log entries that a member has not applied yet.",
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var status struct {
				cluster.Status
				Tier *wire.TierSummary
			}
			return n.show(cmd.Context(), wire.StatusPath, &status, func() error {
				return errors.Join(printStatus(n.out, status.Status), printTierSummary(n.out, status.Tier))
			})
		},
	}
}

func (n *nodeClient) joinCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "join GOSSIP-ADDRESS",
		Short: "Join a new node to a cluster",
		Long: "Make a new node join a cluster. The node that receives the command joins: select it with --url. " +
			"GOSSIP-ADDRESS is the address of any member for gossip. A node that was started with the correct " +
			"--join does not need this.",
		Example:    "  mainstem cluster join 10.0.0.1:4439 --url http://10.0.0.4:4437",
		SuggestFor: []string{"add"},
		Args:       argCount(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(n.urls) > 1 {
				return errors.New("several nodes are selected; name only the new node with --url")
			}
			return n.change(cmd.Context(), http.MethodPost, wire.JoinPath, wire.Change{Address: args[0]},
				"joined")
		},
	}
}

func (n *nodeClient) removeCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "remove NODE-ID",
		Short: "Remove a member permanently",
		Long: "Remove a member permanently. The removed node stops and does not start again with its old data. The " +
			"command fails if the remaining voters have no quorum.",
		SuggestFor: []string{"delete", "rm"},
		Args:       argCount(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return n.remove(cmd.Context(), args[0])
		},
	}
}

func memberPath(id string) string { return wire.MembersPath + "/" + url.PathEscape(id) }

func (n *nodeClient) transferCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "transfer-leader [NODE-ID]",
		Short: "Transfer leadership to another voter",
		Long:  "Transfer the leadership to a voter. Without NODE-ID, the leader selects the voter.",
		Args:  argCount(0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			to := strings.Join(args, "")
			return n.change(cmd.Context(), http.MethodPost, wire.TransferPath, wire.Change{To: to},
				"leadership transferred")
		},
	}
}

func (n *nodeClient) repairTimeCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "repair-time",
		Short: "Reset the log time after a clock ran ahead",
		Long: "Set the time of the log back to the clocks of the members, if it is more than 10 seconds ahead of " +
			"them. The leader does this by itself if most members confirm the difference. Use the command if they " +
			"cannot, for example because one node is down and another has a wrong clock. Nothing expires early " +
			"because of the command. See docs/runbooks/ClockSkew.md.",
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return n.repairTime(cmd.Context())
		},
	}
}

func (n *nodeClient) repairTime(ctx context.Context) error {
	body, err := n.request(ctx, http.MethodPost, wire.RepairTimePath, nil)
	if err != nil {
		return err
	}
	var repaired wire.RepairedTime
	if err := json.Unmarshal(body, &repaired); err != nil {
		return fmt.Errorf("decode the response: %w", err)
	}
	text := "changed nothing: the time of the log is not more than 10 seconds ahead of the clocks"
	if n.json {
		text = strings.TrimSpace(string(body))
	} else if repaired.SetBackSeconds > 0 {
		text = fmt.Sprintf("set the time of the log back by %v", time.Duration(repaired.SetBackSeconds)*time.Second)
	}
	_, err = fmt.Fprintln(n.out, text)
	return err
}
