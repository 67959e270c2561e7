package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"mainstem/cluster/jointoken"
	"mainstem/cluster/peer"
	"mainstem/internal/phase"
	"mainstem/internal/textfile"
	"mainstem/node/recovery"
	"mainstem/node/settings"
	"mainstem/storage/datadir"
)

const (
	clusterIDLetters        = 8 // random letters that distinguish the cluster ID after a recovery
	recoverProgressInterval = time.Second
)

// recoverCommands holds the flags of the commands that change the data directories of stopped nodes.
type recoverCommands struct {
	out, errOut io.Writer

	dirs       []string
	yes, force bool
	json       bool
	planFile   string
	identity   recovery.Owner // of a node whose data directory does not contain it any more

	tokenFile string
	tokens    jointoken.Tokens // content of tokenFile
}

func newRecoverCommand(in Invocation) *cobra.Command {
	r := &recoverCommands{out: in.Stdout, errOut: in.Stderr}
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Recover from damaged data or a lost quorum",
		Long: "Recover a node with damaged data, or a cluster that has permanently lost its quorum. The commands use " +
			"the data directories of stopped nodes. They delete nothing: they move data that is no longer used into " +
			"a directory quarantine-TIME.\n\n" +
			"docs/guides/troubleshooting.md describes the steps.",
	}
	cmd.AddCommand(r.resyncCommand(), r.planCommand(), r.applyCommand(in.Environ))
	return cmd
}

func (r *recoverCommands) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&r.dirs, "data-dir", nil, "data `DIRECTORY` of a stopped node; you can repeat this flag")
	cmd.Flags().BoolVar(&r.yes, "yes", false,
		"change the data; without this flag, the command only prints what it would do")
	cmd.Flags().BoolVar(&r.force, "force", false, "ignore the checks that advise against the change")
	cmd.Flags().BoolVar(&r.json, "json", false, "print the plan, the findings and the results as JSON, one object per line")
}

func (r *recoverCommands) planCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "plan DIRECTORY|FILE...",
		Short: "Plan a new cluster from the surviving nodes",
		Long: "Plan a new cluster from the surviving nodes after the loss of a quorum. The command reads the data " +
			"directories of the nodes, or plans that it has printed with --json on other machines, and changes " +
			"nothing. It prints which node has the newest data, and what may be lost.",
		Example: "  mainstem recover plan --json /var/lib/mainstem > a.json   # on each machine\n" +
			"  mainstem recover plan --json a.json b.json > plan.json",
		Args: argCount(1, 99),
		RunE: func(_ *cobra.Command, args []string) error { return r.plan(args) },
	}
	cmd.Flags().BoolVar(&r.json, "json", false,
		"print the plan as JSON, the input for 'mainstem recover apply' and for other plans")
	return cmd
}

func (r *recoverCommands) plan(args []string) error {
	var nodes []recovery.Facts
	for _, arg := range args {
		info, err := os.Stat(arg)
		if err != nil {
			return err
		}
		if info.IsDir() {
			facts, err := recovery.Inspect(datadir.Dir(arg), r.progress(arg))
			if err != nil {
				return err
			}
			nodes = append(nodes, facts)
			continue
		}
		plan, err := readPlan(arg)
		if err != nil {
			return err
		}
		nodes = append(nodes, plan.Nodes...)
	}
	plan := recovery.MakePlan(nodes, strings.ToLower(rand.Text()[:clusterIDLetters]))
	if err := r.printPlan(plan); err != nil || r.json { // A plan with a problem is valid input for a plan of more nodes.
		return err
	}
	if plan.Problem != "" {
		return errors.New(plan.Problem)
	}
	return nil
}

func (r *recoverCommands) printPlan(plan recovery.Plan) error {
	if r.json {
		return json.NewEncoder(r.out).Encode(plan)
	}
	return printPlan(r.out, plan)
}

func readPlan(path string) (p recovery.Plan, err error) {
	content, err := textfile.Read(path)
	if err != nil {
		return p, fmt.Errorf("read the plan: %w", err)
	}
	if err := cmp.Or(textfile.CheckJSON(content), json.Unmarshal(content, &p)); err != nil {
		return p, fmt.Errorf("%s is not a plan of `mainstem recover plan --json`: %w", path, err)
	}
	return p, nil
}

func (r *recoverCommands) applyCommand(environ []string) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "apply --plan FILE --data-dir DIRECTORY",
		Short: "Create a new cluster from the surviving nodes",
		Long: "Change the data directories on this machine as a plan describes. Run the command with the same plan on " +
			"each machine, and begin with the base, the node with the newest data. The base keeps its data and is " +
			"the only voter of the new cluster. The other nodes join it as new members and copy its data.",
		Example: "  mainstem recover apply --plan plan.json --data-dir /var/lib/mainstem --yes",
		Args:    noArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return r.apply(cmd.Context()) },
	}
	cmd.Flags().StringVar(&r.planFile, "plan", "", "`FILE` with the plan")
	r.addFlags(cmd)
	cmd.Flags().StringVar(&r.tokenFile, "join-token-file", settings.Variable(environ, settings.JoinTokenFileVariable),
		"`FILE` with the join token of the cluster ("+settings.JoinTokenFileVariable+"); "+
			"the command needs it to recognise nodes that are already running")
	return cmd
}

func (r *recoverCommands) apply(ctx context.Context) error {
	if r.planFile == "" || len(r.dirs) == 0 {
		return errors.New("mainstem recover apply needs --plan FILE and --data-dir DIRECTORY")
	}
	plan, err := readPlan(r.planFile)
	if err != nil {
		return err
	}
	if err := plan.Applicable(r.force); err != nil {
		return err
	}
	if r.tokenFile != "" {
		if r.tokens, err = readTokens(r.tokenFile); err != nil {
			return err
		}
	}
	dirs, err := existingDirs(r.dirs)
	if err != nil {
		return err
	}
	if dirs, err = plan.BaseFirst(dirs); err != nil {
		return err
	}
	if !r.yes {
		if err := r.printPlan(plan); err != nil {
			return err
		}
		return errors.New("nothing was changed; add --yes to apply this plan")
	}
	for _, dir := range dirs {
		done, err := plan.Apply(ctx, dir, r.options(string(dir)))
		if err != nil {
			return err
		}
		if err := r.printDone(dir, done); err != nil {
			return err
		}
	}
	return nil
}

func (r *recoverCommands) resyncCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "resync --data-dir DIRECTORY",
		Short: "Prepare a damaged node to resync from its peers",
		Long: "Read the data directory of a stopped node, and, if something is damaged, move all data into a " +
			"quarantine. Then start the node with --join: it copies the data from the other members, and votes " +
			"again after that. The other members must have a quorum without this node.",
		Example: "  mainstem recover resync --data-dir /var/lib/mainstem         # prints what is damaged\n" +
			"  mainstem recover resync --data-dir /var/lib/mainstem --yes",
		Args: noArgs,
		RunE: func(*cobra.Command, []string) error { return r.resync() },
	}
	r.addFlags(cmd)
	cmd.Flags().StringVar(&r.identity.NodeID, "node-id", "",
		"`ID` of the node, if the directory does not contain it any more")
	cmd.Flags().StringVar(&r.identity.ClusterID, "cluster-id", "",
		"`ID` of its cluster, if the directory does not contain it any more")
	return cmd
}

func (r *recoverCommands) resync() error {
	if len(r.dirs) == 0 {
		return errors.New("mainstem recover resync needs --data-dir DIRECTORY")
	}
	dirs, err := existingDirs(r.dirs)
	if err != nil {
		return err
	}
	for _, dir := range dirs {
		if err := r.resyncDir(dir); err != nil {
			return err
		}
	}
	return nil
}

func (r *recoverCommands) resyncDir(dir datadir.Dir) (err error) {
	lock, err := datadir.LockDir(dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	options := r.options(string(dir))
	plan, err := recovery.PlanResync(dir, r.identity, options)
	if err != nil {
		return err
	}
	for _, finding := range plan.Findings {
		if err := printLine(r.out, r.json, map[string]any{"directory": dir, "finding": finding}, finding); err != nil {
			return err
		}
	}
	if !r.yes {
		return fmt.Errorf("nothing was changed; check with `mainstem cluster status` that the other members have a "+
			"quorum, and add --yes to move the data in %s into %s", dir, plan.Quarantine())
	}
	done, err := plan.Apply(dir, options)
	if err != nil {
		return err
	}
	return r.printDone(dir, done)
}

func (r *recoverCommands) printDone(dir datadir.Dir, done recovery.Done) error {
	return printLine(r.out, r.json,
		map[string]any{"directory": dir, "node_id": done.NodeID, "cluster_id": done.ClusterID, "result": done.What},
		fmt.Sprintf("%s: node %s: %s", dir, done.NodeID, done.What))
}

// existingDirs returns an error if a directory does not exist, because package recovery would
// create it.
func existingDirs(names []string) (dirs []datadir.Dir, err error) {
	for _, name := range names {
		if _, err := os.Stat(name); err != nil {
			return nil, fmt.Errorf("--data-dir: %w", err)
		}
		dirs = append(dirs, datadir.Dir(name))
	}
	return dirs, nil
}

func (r *recoverCommands) options(dir string) recovery.Options {
	return recovery.Options{
		Quarantine: datadir.QuarantinePrefix + time.Now().UTC().Format("20060102T150405Z"),
		Force:      r.force,
		Progress:   r.progress(dir),
		Fatal: func(err error) { // After an error of the disk, the state of the files is unknown.
			phase.Report(r.errOut, err)
			os.Exit(1)
		},
		RunningCluster: r.clusterAt,
	}
}

// clusterAt returns the cluster ID of the node at a peer address, "" if no node responds, and
// "unknown" if the node requires another join token.
func (r *recoverCommands) clusterAt(ctx context.Context, addr string) string {
	_, clusterID, err := peer.WhoIs(ctx, peer.TCP{}, addr, "mainstem-recover",
		func() [][]byte { return r.tokens.DeriveForNodes("peer") })
	switch {
	case err != nil:
		return ""
	case clusterID == "":
		return "unknown"
	}
	return clusterID
}

// progress returns a function that prints how much of a directory was read, at most once per second.
func (r *recoverCommands) progress(dir string) recovery.Progress {
	last := time.Now()
	return func(part string, done, total int64) {
		if now := time.Now(); now.Sub(last) >= recoverProgressInterval {
			last = now
			fmt.Fprintf(r.errOut, "%s: %s: %d of %d MiB read\n", dir, part, done>>20, total>>20)
		}
	}
}
