package cli

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"mainstem/cluster/vitals"
	"mainstem/httpapi/adminapi/wire"
)

func (n *nodeClient) overviewCommand() *cobra.Command {
	return &cobra.Command{
		Use: "overview", Short: "Show cluster totals, limit usage and the most throttled clients", Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var o wire.Overview
			return n.show(cmd.Context(), wire.OverviewPath, &o, func() error { return printOverview(n.out, o) })
		},
	}
}

func printOverview(out io.Writer, o wire.Overview) error {
	w, streams, backup := newTable(out), "not counted yet; repeat the command", "never"
	if o.Streams != nil {
		streams = fmt.Sprint(*o.Streams)
	}
	if len(o.Backups) > 0 {
		backup = o.Backups[0].TakenAt.UTC().Format(time.RFC3339)
	}
	fmt.Fprintf(w, "streams\t%s\nstored\t%s\nlast backup\t%s\n", streams, formatBytes(o.StoredBytes), backup)
	if len(o.History) > 0 {
		p := o.History[len(o.History)-1]
		fmt.Fprintf(w, "appends per second\t%.1f\nappend latency, p99\t%.1f ms\nlive readers\t%.0f\n",
			p.AppendsPerSecond, 1000*p.P99Seconds, p.LiveReaders)
	}
	if len(o.Missing) > 0 {
		fmt.Fprintf(w, "not included\t%s\n", strings.Join(o.Missing, ", "))
	}
	printLimits(w, o.Limits)
	printRefused(w, o.Refused)
	return w.Flush()
}

func printLimits(w io.Writer, uses []vitals.Use) {
	if len(uses) > 0 {
		fmt.Fprintln(w, "\nLIMIT\tUSED\tOF\tFULLEST NODE")
	}
	for _, u := range uses {
		maximum := fmt.Sprint(u.Max)
		if strings.HasSuffix(u.Limit, "_bytes") {
			maximum = formatBytes(u.Max)
		}
		fmt.Fprintf(w, "%s\t%d %%\t%s\t%s\n", u.Limit, u.Percent(), maximum, u.Node)
	}
}

// printRefused puts the name last, because it can be long.
func printRefused(w io.Writer, refused []vitals.Tally) {
	if len(refused) > 0 {
		fmt.Fprintf(w, "\nMost refused in the last %.0f minutes:\nREQUESTS\tREASON\tLIMIT\tWHO\n", vitals.TopTime.Minutes())
	}
	for _, r := range refused {
		fmt.Fprintf(w, "%d\t%s\t%s\t%s %s\n", r.Count, r.Reason, cmp.Or(r.Limit, "fixed"), r.Party, r.QuotedName())
	}
}
