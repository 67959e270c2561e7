package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"mainstem/cluster"
	"mainstem/httpapi/adminapi/wire"
	"mainstem/internal/conditions"
)

func printStatus(out io.Writer, s cluster.Status) error {
	printSummary(out, s.Summary, s.Conditions)
	if s.Waiting != nil {
		return nil
	}
	w := newTable(out)
	fmt.Fprintf(w, "cluster\t%s\n", orNone(s.ClusterID))
	fmt.Fprintf(w, "reported by\t%s\n", s.NodeID)
	fmt.Fprintf(w, "leader\t%s\n", orNone(s.Leader))
	fmt.Fprintf(w, "term\t%d\n", s.Term)
	fmt.Fprintf(w, "commit index\t%d\n", s.CommitIndex)
	fmt.Fprintf(w, "failure tolerance\t%d\n", s.FailureTolerance)
	why := s.UpgradeNotFinal
	for _, c := range s.Conditions {
		if conditions.KindOf(c) == conditions.LevelHeld { // A node that is not upgraded yet only passes on this condition.
			why = cmp.Or(why, c.Message)
		}
	}
	if why != "" { // It is no problem, so the summary omits it.
		fmt.Fprintf(w, "upgrade\tnot final, because %s\n", why)
	}
	if len(s.OutOfSpace) > 0 {
		fmt.Fprintf(w, "appends\trejected, because the disk of %s is full\n", strings.Join(s.OutOfSpace, ", "))
	}
	if err := w.Flush(); err != nil {
		return err
	}
	fmt.Fprintln(out)
	return printMembers(out, s.Members)
}

func printMembers(out io.Writer, members []cluster.Member) error {
	w := newTable(out)
	fmt.Fprintln(w, "NODE\tROLE\tREACHABLE\tAPPLIED\tLAG\tDISK\tCLIENTS\tPEERS\tVERSION")
	for _, m := range members {
		if !m.Reachable { // The values of its last report may be wrong by now.
			fmt.Fprintf(w, "%s\t%s\t%s\t-\t-\t-\t%s\t%s\t-\n",
				m.NodeID, role(m), unreachableText(m), cmp.Or(m.HTTPAddr, "-"), m.PeerAddr)
			continue
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%d\t%s\t%s\t%s\t%s\n",
			m.NodeID, role(m), yesNo(m.Reachable), m.Applied, m.Lag, m.Disk, m.HTTPAddr, m.PeerAddr, m.Version)
	}
	return w.Flush()
}

// printSummary prints the sentence about the cluster, and each problem with its solution. Runs without a server are no
// problem of the nodes, but their users wait, so it adds them.
func printSummary(out io.Writer, s cluster.Summary, standing []conditions.Condition) {
	fmt.Fprintln(out, s.Text)
	problems := slices.Clone(s.Problems)
	for _, c := range standing {
		if conditions.KindOf(c) == conditions.RunsNotTaken {
			problems = append(problems, cluster.Problem{Message: c.Message, Fix: c.Remedy(), Since: c.Since})
		}
	}
	var fixes []string
	for _, p := range problems {
		fmt.Fprintf(out, "  problem: %s\n      fix: %s\n", p.Message, p.Fix)
		if !p.Since.IsZero() {
			fmt.Fprintf(out, "    since: %s\n", formatSince(p.Since))
		}
		fixes = append(fixes, p.Fix)
	}
	printManualHint(out, fixes...)
	fmt.Fprintln(out)
}

func formatSince(t time.Time) string { return t.UTC().Format(time.DateTime) + " UTC" }

// printTierSummary prints nothing for a node without a tier.
func printTierSummary(out io.Writer, s *wire.TierSummary) error {
	if s == nil {
		return nil
	}
	problem := ""
	if s.Failing {
		problem = "  problem: the tier fails on this node\n      fix: run `mainstem tier status` for the reason\n"
	}
	_, err := fmt.Fprintf(out, "\ntier: %s, %s archived, %s local (limit %s)\n%s", s.Mode,
		formatBytes(int64(s.ArchivedBytes)), formatBytes(int64(s.LocalBytes)),
		formatBytes(int64(s.LocalLimitBytes)), problem)
	return err
}

func unreachableText(m cluster.Member) string {
	if m.UnreachableSeconds == 0 {
		return "no"
	}
	return fmt.Sprintf("no (%s)", cluster.FormatAge(time.Duration(m.UnreachableSeconds)*time.Second))
}

func role(m cluster.Member) string {
	switch {
	case m.Damage != "":
		return "damaged"
	case m.Leader:
		return "leader"
	case m.Voter && m.Stalled != "":
		return "stalled"
	case m.Voter:
		return "voter"
	case m.ReadReplica:
		return "read-replica"
	}
	return "non-voter"
}

// formatBytes returns a size for people, such as 1.5 GiB.
func formatBytes(n int64) string { return cluster.FormatBytes(n) }

// newTable returns a writer that aligns columns, which are separated by tabs.
func newTable(out io.Writer) *tabwriter.Writer {
	return tabwriter.NewWriter(textWriter{out}, 0, 0, 2, ' ', 0)
}

func yesNo(yes bool) string {
	if yes {
		return "yes"
	}
	return "no"
}

func orNone(s string) string { return cmp.Or(s, "(none)") }
