package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"mainstem/cluster/doctor"
	"mainstem/cluster/vitals"
	"mainstem/httpapi/adminapi/wire"
	"mainstem/storage/datadir"
)

const doctorDiskTest = 3 * time.Second // time in which the doctor measures a disk

// doctorCommand holds the flags of `mainstem doctor`.
type doctorCommand struct {
	memberCollector
	dirs     []string
	json     bool
	onServer bool
	failOn   string
	out      io.Writer
}

func newDoctorCommand(in Invocation) *cobra.Command {
	d := &doctorCommand{memberCollector: memberCollector{adminClient: newAdminClient(in.Environ)}}
	d.out = textWriter{withColours(in.Stdout, in.Environ,
		lineStarts(green, "ok"), lineStarts(yellow, "warning|unknown"), lineStarts(red, "critical"))}
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Diagnose cluster problems and suggest fixes",
		Long: "Check all members of a cluster, and print each problem with its solution. The command requests the " +
			"nodes of --url, and then the members that these report. It sends the token only to the " +
			"nodes of --url, which pass on the requests for other members that need it. If the nodes have a separate port for " +
			"operators (server.admin_address), use this port.\n\n" +
			adminTokenHelp + "\n\n" +
			"The exit code is 1 if a finding has the level of --fail-on or a worse one. The levels are ok, unknown, " +
			"warning and critical. Unknown means that a node did not return the data for a check; if no node " +
			"returned it, the exit code is 1, too.",
		Example: "  mainstem doctor --url http://10.0.0.1:4437\n" +
			"  mainstem doctor --url http://10.0.0.1:9437,http://10.0.0.2:9437 \\\n" +
			"    --data-dir /var/lib/mainstem --json",
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return d.run(cmd.Context()) },
	}
	d.addTargetFlags(cmd)
	cmd.Flags().StringSliceVar(&d.dirs, "data-dir", nil,
		"data `DIRECTORY` on this machine; the command checks its free space and its state, "+
			"and measures the disk for 3 s")
	cmd.Flags().BoolVar(&d.onServer, "on-server", false,
		"let the first node of --url run the checks; use it if this machine cannot reach all members")
	cmd.MarkFlagsMutuallyExclusive("on-server", "data-dir")
	cmd.Flags().BoolVar(&d.json, "json", false, "print the findings as JSON")
	cmd.Flags().StringVar(&d.failOn, "fail-on", string(doctor.Warning),
		"lowest `LEVEL` with the exit code 1: warning or critical")
	return cmd
}

func (d *doctorCommand) run(ctx context.Context) error {
	if d.failOn != string(doctor.Warning) && d.failOn != string(doctor.Critical) {
		return fmt.Errorf("--fail-on %q: use warning or critical", d.failOn)
	}
	findings, err := d.examine(ctx)
	if err != nil {
		return err
	}
	if err := d.print(findings); err != nil {
		return err
	}
	if doctor.MaxLevel(findings).AtLeast(doctor.Level(d.failOn)) ||
		slices.ContainsFunc(findings, doctor.Finding.WithoutInput) {
		return fmt.Errorf("findings: %s", countLevels(findings))
	}
	return nil
}

func (d *doctorCommand) examine(ctx context.Context) ([]doctor.Finding, error) {
	if d.onServer {
		var report doctor.Report
		err := d.getJSON(ctx, doctor.Member{URL: d.urls[0]}, wire.DoctorPath, &report)
		return report.Findings, err
	}
	d.dataDirs = append(d.dataDirs, d.dirs...)
	x := d.examination(ctx)
	for _, path := range d.dirs {
		x.Directories = append(x.Directories, checkDir(ctx, path))
		for _, disk := range datadir.Dir(path).Disks()[1:] {
			x.Directories = append(x.Directories, checkSpace(disk.Path))
		}
	}
	o := d.overview(ctx, x.Members)
	x.Failing, x.Refused = o.Failing, o.Refused
	x.Top = d.top(ctx, x.Members)
	d.addWaitReasons(ctx, x.Failing)
	return x.Findings(), nil
}

// addWaitReasons asks each deferred subscription for an error. It does without one if the URL serves no subscriptions, as an
// admin port does.
func (d *doctorCommand) addWaitReasons(ctx context.Context, failing *doctor.FailingSubscriptions) {
	for i := 0; failing != nil && i < len(failing.Deferrals); i++ {
		var s subscriptionDetails
		path := subscriptionPath(streamPath, failing.Deferrals[i].ID) + "?max_streams=0"
		if d.getJSON(ctx, doctor.Member{URL: d.urls[0]}, path, &s) != nil {
			return
		}
		for _, deferred := range s.Deferred {
			failing.Deferrals[i].Error = cmp.Or(failing.Deferrals[i].Error, deferred.Error)
		}
	}
}

// overview asks the nodes that the user has named. It returns the zero value if none has a recent version.
func (d *doctorCommand) overview(ctx context.Context, members []doctor.Member) wire.Overview {
	for _, m := range members {
		var o wire.Overview
		if m.Responds() && slices.Contains(d.urls, m.URL) && d.getJSON(ctx, m, wire.OverviewPath, &o) == nil && o.Failing != nil {
			return o
		}
	}
	return wire.Overview{}
}

// top asks the nodes that the user has named. It returns nil if none has a recent version, or accepts the token.
func (d *doctorCommand) top(ctx context.Context, members []doctor.Member) *vitals.Top {
	for _, m := range members {
		var top wire.Top
		if m.Responds() && slices.Contains(d.urls, m.URL) && d.getJSON(ctx, m, wire.TopPath, &top) == nil {
			return &top.Top
		}
	}
	return nil
}

func count(findings []doctor.Finding, l doctor.Level) (n int) {
	for _, f := range findings {
		if f.Level == l {
			n++
		}
	}
	return n
}

func (d *doctorCommand) print(findings []doctor.Finding) error {
	if d.json {
		e := json.NewEncoder(d.out)
		e.SetIndent("", "  ")
		return e.Encode(doctor.NewReport(findings))
	}
	var fixes []string
	for _, f := range joinUnknown(findings) {
		label := string(f.Level)
		if f.IsNotice() {
			label = "notice"
		}
		fmt.Fprintf(d.out, "%-8s  %s: %s\n", label, f.Check, f.Message)
		if !f.Since.IsZero() {
			fmt.Fprintf(d.out, "          since %s\n", formatSince(f.Since))
		}
		if f.Risk != "" {
			fmt.Fprintf(d.out, "          risk: %s\n", f.Risk)
		}
		if f.Fix != "" {
			fmt.Fprintf(d.out, "          fix:  %s\n", f.Fix)
			fixes = append(fixes, f.Fix)
		}
	}
	printManualHint(d.out, fixes...)
	repeatProblems(d.out, findings)
	return nil
}

// repeatProblems prints a summary of the problems, which have left the screen by then. It indents them, so that a script that counts the
// lines of a level finds each finding once.
func repeatProblems(out io.Writer, findings []doctor.Finding) {
	if doctor.MaxLevel(findings) == doctor.OK {
		fmt.Fprint(out, "\nSummary: no problem found\n")
		return
	}
	fmt.Fprintf(out, "\nSummary: %s\n", countLevels(findings))
	for _, f := range joinUnknown(findings) {
		if f.Level != doctor.OK {
			fmt.Fprintf(out, "  - %s (%s): %s\n", f.Check, f.Level, f.Message)
		}
	}
}

func countLevels(findings []doctor.Finding) string {
	return fmt.Sprintf("%d critical, %d warning, %d unknown",
		count(findings, doctor.Critical), count(findings, doctor.Warning), count(findings, doctor.Unknown))
}

// joinUnknown joins the findings of checks that have no input for the same reason.
func joinUnknown(findings []doctor.Finding) (out []doctor.Finding) {
	for _, f := range findings {
		if f.Level != doctor.Unknown {
			out = append(out, f)
			continue
		}
		f.Risk = ""
		same := func(o doctor.Finding) bool { return o.Level == f.Level && o.Message == f.Message && o.Fix == f.Fix }
		if i := slices.IndexFunc(out, same); i >= 0 {
			out[i].Check += ", " + f.Check
			continue
		}
		out = append(out, f)
	}
	return out
}

func checkSpace(path string) doctor.Directory {
	usage, err := vfs.Default.GetDiskUsage(path)
	return doctor.Directory{Path: path, Free: usage.AvailBytes, Total: usage.TotalBytes, Err: err}
}

// checkDir checks a data directory. The node that uses it can be running.
func checkDir(ctx context.Context, path string) doctor.Directory {
	d := checkSpace(path)
	if d.Err != nil {
		return d
	}
	d.Damage = datadir.CheckUndamaged(vfs.Default, datadir.Dir(path))
	d.Quarantines = datadir.Dir(path).Quarantines(vfs.Default)
	if d.Free < 4*diskTestBytes {
		return d // The node needs the free space.
	}
	ctx, cancel := context.WithTimeout(ctx, 10*doctorDiskTest)
	defer cancel()
	d.Fsync, d.Err = measureDisk(ctx, path, doctorDiskTest)
	return d
}
