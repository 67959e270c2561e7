package cli

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"mainstem/cluster/vitals"
	"mainstem/httpapi/adminapi/wire"
)

// topTables are the lists in the order of the output.
var topTables = []struct {
	list         vitals.List
	title        string
	isOfRefusals bool
}{
	{vitals.BusyClients, "Busiest clients", false},
	{vitals.BusyStreams, "Busiest streams", false},
	{vitals.BusyFolders, "Busiest folders", false},
	{vitals.RefusedBackends, "Backends without access", true},
	{vitals.RefusedByLimits, "Refused by a limit", true},
	{vitals.RefusedRequests, "Invalid or unauthorised requests", true},
	{vitals.Conflicts, "Conflicts", true},
}

func newTopCommand(in Invocation) *cobra.Command {
	n := newNodeClient(in)
	cmd := &cobra.Command{
		Use:   "top",
		Short: "Show the busiest and the most refused clients, streams and folders",
		Long: "Show which clients, streams and folders have had the most requests in the whole cluster during the last " +
			"5 to 10 minutes, and which were refused most often, and why. Each part of a batched append counts as a " +
			"request. On a busy cluster, the counts are estimates.\n\n" + adminTokenHelp,
		Example: "  mainstem top --watch",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var top wire.Top
			err := n.show(cmd.Context(), wire.TopPath, &top, func() error { return printTop(n.out, top) })
			if refusalStatus(err) == http.StatusNotFound {
				return fmt.Errorf("%w; this command needs the admin API of a node with version 0.9.0 or later", err)
			}
			return err
		},
	}
	n.addFlags(cmd)
	return n.withWatch(in, cmd)
}

func printTop(out io.Writer, top wire.Top) error {
	w := newTable(out)
	fmt.Fprintf(w, "Requests in the last %.0f to %.0f minutes, or since a folder was erased: %d\n",
		vitals.TopTime.Minutes()/2, vitals.TopTime.Minutes(), top.Requests)
	if len(top.Missing) > 0 {
		fmt.Fprintf(w, "Not included: %s (no response, or older than version 0.9.0)\n", strings.Join(top.Missing, ", "))
	}
	for _, table := range topTables {
		rows := top.Lists[table.list]
		switch {
		case len(rows) == 0:
		case !table.isOfRefusals:
			fmt.Fprintf(w, "\n%s:\nREQUESTS\tSHARE\tNAME\n", table.title)
			for _, r := range rows {
				fmt.Fprintf(w, "%d\t%d %%\t%s\n", r.Count, top.Percent(r), r.QuotedName())
			}
		default:
			fmt.Fprintf(w, "\n%s:\nREQUESTS\tREASON\tWHO\tWHY\n", table.title)
			for _, r := range rows {
				fmt.Fprintf(w, "%d\t%s\t%s %s\t%s\n", r.Count, r.Reason, r.Party, r.QuotedName(), cmp.Or(r.Limit, r.Detail, "-"))
			}
		}
		if top.IsCut(table.list) {
			fmt.Fprintf(w, "(and more; only the %d highest counts are shown)\n", len(rows))
		}
	}
	return w.Flush()
}
