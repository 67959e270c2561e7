package cli

import (
	"errors"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"mainstem/httpapi/adminapi/wire"
	"mainstem/node/settings"
)

const healthTimeout = 5 * time.Second

func newHealthCommand(in Invocation) *cobra.Command {
	n := newNodeClient(in)
	var ready bool
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Check a node's liveness or readiness",
		Long: "Check that a node is alive, or, with --ready, that it can serve requests. The exit code is 0 if it is, " +
			"and 1 if not. With several URLs, all nodes must pass. " +
			"Container images can use this command as their health check.",
		Example: "  mainstem health --ready",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			path := wire.LivePath
			if ready {
				path = wire.ReadyPath
			}
			var errs []error
			for _, node := range n.urls {
				body, err := n.fetch(cmd.Context(), healthTimeout, http.MethodGet, node, path, nil)
				if err = explainTLSError(err); n.json {
					result := map[string]any{"url": withoutPassword(node), "ok": err == nil}
					if err != nil {
						result["error"] = settings.HideCredentials(err.Error())
					}
					errs = append(errs, printJSON(n.out, result))
				} else if err == nil {
					_, err = n.out.Write(body)
				}
				errs = append(errs, err)
			}
			return errors.Join(errs...)
		},
	}
	n.addTargetFlags(cmd)
	cmd.Flags().BoolVar(&ready, "ready", false, "check that the node can serve requests")
	cmd.Flags().BoolVar(&n.json, "json", false, "print a line of JSON for each node")
	return cmd
}
