package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"mainstem/client"
	"mainstem/cluster"
	"mainstem/cmd/mainstem/migrate"
	"mainstem/internal/shell"
	"mainstem/node/recovery"
	"mainstem/node/settings"
	"mainstem/storage"
	"mainstem/storage/backup"
	"mainstem/storage/datadir"
	"mainstem/storage/objectstore"
	"mainstem/stream"
)

// restoreBatchBytes is the amount of data that a restore reads at once, unless one append is larger.
const restoreBatchBytes = 1 << 20

// backupRestore holds the flags of `backup restore`.
type backupRestore struct {
	*backupCommands

	// For a new cluster.
	dataDir, nodeID, peerAddr string

	// For single streams.
	streams     []string
	losses      *migrate.Losses
	prefix      string
	onConflict  conflictPolicy
	onReplay    replayPolicy
	into        *target
	destination server // set by check
}

func (b *backupCommands) restoreCommand(environ []string) *cobra.Command {
	r := &backupRestore{backupCommands: b, into: newStreamTarget(environ)}
	r.into.defaultURL = ""
	var confirm confirmation
	cmd := &cobra.Command{
		Use:   "restore LOCATION",
		Short: "Restore a cluster or individual streams from a backup",
		Long: "Restore a backup.\n\n" +
			"With --data-dir and --node-id, the command creates the data directory for the first node of a new " +
			"cluster, which contains all data of the backup. Start this node, and then the other nodes with --join " +
			"and its address. Each stream that had a writer lease gets its will and is closed. " +
			"If the command is interrupted, run it again.\n\n" +
			"With --streams and --into, the command creates streams on a running server and appends the data of the " +
			"backup. Without --into or --context, the URL variables or the current " +
			"context select the server. " + migrate.NotCopied +
			" After an interruption, repeat the command: it appends only what the streams lack. " +
			"`mainstem import --help` explains --on-conflict replace.\n\n" +
			replayHelp + objectstore.LocationHelp,
		Example: "  mainstem backup restore /backups/main --data-dir /var/lib/mainstem \\\n" +
			"    --node-id a --peer-addr 10.0.0.1:4438\n" +
			"  mainstem backup restore /backups/main --streams 'chat/**' --prefix restored/ \\\n" +
			"    --into " + defaultStreamURL,
		Args: argCount(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := r.check(); err != nil {
				return err
			}
			if err := confirm.confirmCopy(cmd, r.onConflict, r.onReplay); err != nil {
				return err
			}
			return r.run(cmd.Context(), args[0])
		},
	}
	b.addChainFlags(cmd)
	f := cmd.Flags()
	f.StringVar(&r.dataDir, "data-dir", "", "empty `DIRECTORY` for the data of the new node")
	f.StringVar(&r.nodeID, "node-id", "", "`ID` of the new node")
	f.StringVar(&r.peerAddr, "peer-addr", "127.0.0.1:4438", "`ADDRESS` of the new node for its peers")
	f.StringArrayVar(&r.streams, "streams", nil,
		"restore the streams that match `PATTERN`, where * stands for one segment and ** for any number of segments; "+
			"you can repeat this flag")
	r.into.addFlags(f)
	addFlagAlias(f, "url", "into")
	addFlagAlias(f, "token", "auth")
	f.StringVar(&r.prefix, "prefix", "", "`PREFIX` for the names of the restored streams")
	r.onConflict.addFlag(cmd)
	r.onReplay.addFlag(cmd)
	confirm.addFlag(cmd)
	return cmd
}

func (r *backupRestore) run(ctx context.Context, location string) error {
	return r.withChain(ctx, location, func(c *backup.Chain) error {
		if err := r.checkChoice(ctx, c); err != nil {
			return err
		}
		if r.dataDir != "" {
			return r.restoreNode(ctx, c)
		}
		return r.restoreStreams(ctx, c)
	})
}

func (r *backupRestore) check() (err error) {
	switch {
	case (r.dataDir == "") == (len(r.streams) == 0):
		return errors.New("use --data-dir and --node-id for a new cluster, " +
			"or --streams and --into for streams on a running server")
	case r.dataDir != "" && r.nodeID == "":
		return errors.New("--data-dir needs --node-id, the ID of the first node of the new cluster")
	case r.dataDir != "" && r.tierURL != "":
		return errors.New("--data-dir reads no archived data; pass --tier-url to `mainstem serve` instead")
	case r.dataDir != "" && r.onReplay != replayFail:
		return errors.New("--on-replay needs --streams; a new cluster gets the cursors of the backup")
	case r.dataDir != "":
		if err := settings.CheckAddress(r.peerAddr); err != nil {
			return err
		}
		return recovery.CheckRestore(datadir.Dir(r.dataDir), r.nodeID)
	}
	if r.destination, err = r.into.resolve(); errors.Is(err, errNoURL) {
		return errors.New("--streams needs --into, the base URL for the restored streams, such as " + defaultStreamURL)
	}
	if err != nil {
		return err
	}
	return r.onConflict.check()
}

// checkChoice refuses to default to the newest backup if that probably comes from a replaced or accidentally empty cluster.
func (r *backupRestore) checkChoice(ctx context.Context, c *backup.Chain) error {
	rival, err := c.Rival(ctx, cluster.Supersedes)
	switch {
	case err != nil || rival == nil:
		return err
	case rival.NeedsChoice():
		return fmt.Errorf("nothing was restored: %s", describeRival(c.Manifest(), rival))
	}
	r.warnOfRival(c, rival)
	return nil
}

// warnOfRival ignores --quiet, which scheduled jobs often have.
func (n *notes) warnOfRival(c *backup.Chain, rival *backup.Rival) {
	fmt.Fprintln(textWriter{n.progress}, "warning:", describeRival(c.Manifest(), rival))
}

func describeRival(newest backup.Manifest, rival *backup.Rival) string {
	relation := "was not restored from cluster %s"
	switch {
	case rival.IsSuccessor:
		relation = "was replaced by cluster %s in a recovery"
	case rival.IsAhead:
		relation = "was restored from an older backup of cluster %s and lacks its later writes"
	case rival.IsLarger:
		relation += " and has far less data, as after a reinstall with empty disks"
	}
	return fmt.Sprintf("the newest backup is from cluster %s, which %s; select --backup %s for cluster %s, or --backup %s for the newest",
		newest.ClusterID, fmt.Sprintf(relation, rival.ClusterID), rival.ID, rival.ClusterID, newest.ID)
}

// newProgress also shows progress without a terminal, because restores often run through kubectl exec or ssh.
func (r *backupRestore) newProgress() progress {
	if r.quiet || r.json || isTerminal(r.progress) {
		return newProgress(r.progress, r.quiet, -1, 0)
	}
	return newLineProgress(r.progress, "restored")
}

// restoreNode creates a data directory.
func (r *backupRestore) restoreNode(ctx context.Context, c *backup.Chain) error {
	m := c.Manifest()
	if !r.json {
		r.note("restoring backup %s of cluster %s (%s compressed)", m.ID, m.ClusterID, formatBytes(c.Bytes()))
	}
	bar, written := r.newProgress(), int64(0)
	done, err := recovery.Restore(datadir.Dir(r.dataDir), recovery.Restoration{
		Backup: m.ID, Index: m.Index, Term: m.Term, NodeID: r.nodeID, Address: r.peerAddr,
		Import: func(i *storage.Importer) error {
			return c.Walk(ctx, i.Last(), func(key, value []byte) error {
				written += int64(len(key) + len(value))
				bar.set(written)
				return i.Add(key, value)
			})
		},
	}, recovery.Options{Fatal: r.exit})
	bar.end()
	if err != nil {
		return err
	}
	tierFlag := ""
	if m.ArchivedBytes > 0 {
		tierFlag = " --tier-url URL"
		r.note("%s of the data are archived: set tier.url on the new nodes, and keep the backup until "+
			"`mainstem tier status` shows no foreign objects", formatBytes(int64(m.ArchivedBytes)))
	}
	return r.printResult(done, "restored backup %s to %s: node %s of the new cluster %s; %s\n"+
		"to start it: mainstem serve --data-dir %s --peer-addr %s%s\n"+
		"if the old cluster had other nodes, you must add --join with their gossip addresses: without it, this node "+
		"does not detect old nodes that are still running, and both clusters accept writes\n"+
		"the cluster lacks all writes after the backup, and consumers repeat the messages that they have handled since\n"+
		"add the usual settings of the node, because a backup has none: without them, it has no access control, "+
		"no join token and no cluster.max_feature_level",
		m.ID, r.dataDir, done.NodeID, done.ClusterID, done.What, shell.Quote(r.dataDir), shell.Quote(r.peerAddr), tierFlag)
}

// exit ends the process after an error of the disk, because the state of the files is then unknown.
func (r *backupRestore) exit(err error) {
	fmt.Fprintf(r.progress, "mainstem: restore into %s: %v\n", r.dataDir, err)
	os.Exit(1)
}

// restoreStreams appends the data of the selected streams to new streams.
func (r *backupRestore) restoreStreams(ctx context.Context, c *backup.Chain) error {
	to, err := newClient(ctx, r.destination, client.Config{Retrying: warnOfRetries(r.note)})
	if err != nil {
		return err
	}
	r.losses = r.newLosses()
	patterns := make([]stream.Pattern, len(r.streams))
	for i, text := range r.streams {
		if patterns[i], err = stream.ParsePattern(text); err != nil {
			return fmt.Errorf("--streams %s: %w", text, err)
		}
	}
	copies := &copier{client: to, onConflict: r.onConflict, note: r.note, warnings: r.progress}
	if copies.guard, err = r.onReplay.newGuard(r.into, to, r.note); err != nil {
		return err
	}
	matches := func(name stream.Name) bool {
		return slices.ContainsFunc(patterns, func(p stream.Pattern) bool { return p.Match(name) })
	}
	streams := func(onRead func(bytes int)) originals {
		return func(visit func(original) error) error {
			return c.Streams(ctx, matches, func(s backup.Stream) error {
				o, err := r.originalOf(ctx, c, s, onRead)
				if err != nil {
					return fmt.Errorf("restore %s: %w", o.Name, err)
				}
				return visit(o)
			})
		}
	}
	if err := copies.check(ctx, streams(func(int) {})); err != nil {
		return err
	}
	bar, written := r.newProgress(), int64(0)
	err = copies.run(ctx, streams(func(n int) { written += int64(n); bar.set(written) }))
	bar.end()
	if err != nil {
		return copies.guard.explainInterruption(ctx, err)
	}
	slices.Sort(copies.copied)
	slices.Sort(copies.skipped)
	if len(copies.copied)+len(copies.skipped) == 0 {
		return fmt.Errorf("no stream of backup %s matches %q", c.Manifest().ID, r.streams)
	}
	return r.printResult(map[string][]string{"restored": copies.copied, "skipped": copies.skipped}, "restored %s with %s to %s, skipped %d",
		withUnit(len(copies.copied), "stream"), formatBytes(written), withoutPassword(r.destination.URLs[0]), len(copies.skipped))
}

// originalOf describes the copy of a stream. Its messages call onRead with the size of each part.
func (r *backupRestore) originalOf(ctx context.Context, c *backup.Chain, s backup.Stream, onRead func(int)) (o original, err error) {
	o.Name, o.Losses, o.onCopy = r.prefix+string(s.Name), r.losses, func() { r.checkLosses(s) }
	if s.State.Deadline > 0 && int64(s.State.Deadline) <= time.Now().UnixMilli() {
		o.expiredAt = s.State.Lifetime.ExpiresAtText() // A TTL has none, and begins again.
	}
	o.Options, err = migrate.CopyOptions(string(s.State.ContentType), client.Labels(s.State.Labels.Query()), s.State.Settings())
	contentType := o.Options.ContentType
	o.Messages = func(add func([]byte) error) (migrate.End, error) {
		return migrate.EndOfState(&s.State), c.ReadStream(ctx, s, restoreBatchBytes, func(data []byte) error {
			onRead(len(data))
			if s.State.ContentType.JSON() { // In the backup, a comma follows each message.
				data = slices.Concat([]byte{'['}, bytes.TrimSuffix(data, []byte{','}), []byte{']'})
			}
			return migrate.EachMessage(contentType, data, add)
		})
	}
	return o, err
}

// checkLosses reports what the copy of a stream lacks.
func (r *backupRestore) checkLosses(s backup.Stream) {
	original := client.Info{Name: string(s.Name), Closed: s.State.Closed, LeaseSeconds: s.State.Lease.Seconds}
	if s.State.IsTrimmed() {
		original.Earliest = s.State.EarliestOffset().String()
	}
	if s.State.Origin != nil {
		original.ForkedFrom = string(s.State.Origin.Source)
	}
	r.losses.Check(original)
	if len(s.State.Checkpoints) > 0 {
		r.losses.Report(migrate.LostCheckpoints, original.Name)
	}
}
