package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/time/rate"

	"mainstem/cluster"
	"mainstem/httpapi/adminapi/wire"
	"mainstem/internal/resources"
	"mainstem/node/convert"
	"mainstem/node/settings"
	"mainstem/storage/backup"
	"mainstem/storage/datadir"
	"mainstem/storage/objectstore"
	"mainstem/storage/objectstore/coldstorage"
	"mainstem/storage/tier"
	"mainstem/stream"
)

// bytesPerSecondMin is the lowest rate of a backup. A node ends a backup whose reader is much slower.
const bytesPerSecondMin = 64 << 10

// failureReportTimeout is short, because the node itself can be the cause of the failure.
const failureReportTimeout = 2 * time.Second

// backupCommands holds the common flags and outputs of the backup commands.
type backupCommands struct {
	*nodeClient
	stores objectstore.Config
	notes
	id      string // of the backup to read; "" for the last one
	tierURL string
}

func newBackupCommand(in Invocation) *cobra.Command {
	b := &backupCommands{
		nodeClient: newNodeClient(in),
		stores: objectstore.Config{Stdin: in.Stdin, Stdout: in.Stdout,
			AzureConnection: settings.Variable(in.Environ, objectstore.AzureVariable)},
		notes: notes{progress: in.Stderr},
	}
	cmd := &cobra.Command{
		Use:   "backup",
		Short: "Create, verify and restore backups",
		Long: "Create backups of a running cluster, verify them, and restore them.\n\n" +
			objectstore.LocationHelp,
	}
	cmd.PersistentFlags().BoolVar(&b.json, "json", false, "print the result as JSON")
	cmd.PersistentFlags().BoolVarP(&b.quiet, "quiet", "q", false, "print neither progress nor the result")
	cmd.AddCommand(b.createCommand(), b.listCommand(), b.verifyCommand(), b.restoreCommand(in.Environ),
		b.deleteCommand())
	return cmd
}

// printResult prints v with --json, and otherwise a line of text.
func (b *backupCommands) printResult(v any, format string, args ...any) error {
	if b.json {
		return json.NewEncoder(b.out).Encode(v)
	}
	if b.quiet {
		return nil
	}
	_, err := fmt.Fprintf(b.out, format+"\n", args...)
	return err
}

// backupCreate holds the flags of `backup create`. It is the source of the backup: it reads the
// data from a node.
type backupCreate struct {
	*backupCommands
	full, local    bool
	bytesPerSecond int64
}

func (b *backupCommands) createCommand() *cobra.Command {
	c := &backupCreate{backupCommands: b}
	cmd := &cobra.Command{
		Use:   "create LOCATION",
		Short: "Back up a running cluster",
		Long: "Create a backup of a running cluster. It contains everything that the cluster had acknowledged when " +
			"the command began. One node sends the data; select a follower with --url to reduce the load of the " +
			"leader.\n\n" +
			"If the location contains a backup of the same cluster, the new backup contains only the changes since " +
			"then. Keep the earlier backup in this case. Protect backups like the data: they contain the keys that " +
			"sign webhooks.\n\n" +
			objectstore.LocationHelp,
		Example: "  mainstem backup create --url http://10.0.0.2:4437 /backups/main\n" +
			"  mainstem backup create - | ssh backup-host 'cat > main.tar'",
		Args: argCount(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error { return c.run(cmd.Context(), args[0]) },
	}
	f := cmd.Flags()
	c.addTargetFlags(cmd)
	c.addDataDirFlag(f)
	f.BoolVar(&c.full, "full", false, "create a complete backup, even if there is an earlier one")
	f.BoolVar(&c.local, "local", false,
		"back up the replica of the node as it is; use this if the cluster has no leader")
	f.Int64Var(&c.bytesPerSecond, "bytes-per-second", 0, "largest transfer rate, a `SIZE` such as 50M; 0 for no limit")
	acceptSizes(f.Lookup("bytes-per-second"))
	return cmd
}

func (c *backupCreate) run(ctx context.Context, location string) error {
	if c.bytesPerSecond != 0 && c.bytesPerSecond < bytesPerSecondMin {
		return fmt.Errorf("--bytes-per-second %d: use %d or more, or 0 for no limit", c.bytesPerSecond,
			bytesPerSecondMin)
	}
	if err := checkDestination(location); err != nil {
		return err
	}
	resources.LimitMemory(slog.New(slog.DiscardHandler)) // Otherwise, garbage can double the memory use of a job.
	err := c.create(ctx, location)
	if err != nil && ctx.Err() == nil {
		c.reportFailure(ctx, err)
	}
	return err
}

// secretsOfURL matches the user and the query of a URL in a text.
var secretsOfURL = regexp.MustCompile(`(://)(?:[^/\s]*@)?([^?\s"]*)(?:\?[^\s"]*)?`)

func withoutSecretsOfURLs(text string) string { return secretsOfURL.ReplaceAllString(text, "$1$2") }

// reportFailure lets doctor show the error of a backup that runs unattended.
func (c *backupCreate) reportFailure(ctx context.Context, cause error) {
	ctx, cancel := context.WithTimeout(ctx, failureReportTimeout)
	defer cancel()
	failed := wire.FailedBackup{Error: withoutSecretsOfURLs(cause.Error())}
	_, _ = c.request(ctx, http.MethodPost, wire.BackupFailedPath, failed) // The command prints the cause in any case.
}

func (c *backupCreate) create(ctx context.Context, location string) error {
	var pipe *backup.Pipe
	stores := c.stores
	if location == "-" {
		pipe = &backup.Pipe{Writer: stores.Stdout}
		stores.Stdout = pipe
	}
	store, err := objectstore.OpenForWriting(location, stores)
	if err != nil {
		return fmt.Errorf("open %s: %w", location, err)
	}
	bar := newProgress(c.progress, c.quiet, -1, 0)
	cfg := backup.CreateConfig{
		Full:         c.full,
		Pipe:         pipe,
		Progress:     bar.set,
		BaseRejected: func(reason string) { c.note("creating a complete backup: %s", reason) },
		Abandoned: func(h backup.Header) {
			if err := c.release(context.WithoutCancel(ctx), h); err != nil {
				c.note("%v", h.ExplainHold(err))
			}
		},
	}
	m, err := backup.Create(ctx, store, c, cfg)
	if errors.Is(err, backup.ErrExists) {
		time.Sleep(time.Second) // The ID contains the time in seconds.
		m, err = backup.Create(ctx, store, c, cfg)
	}
	bar.end()
	if err = errors.Join(err, store.Close(err == nil)); err != nil {
		return m.ExplainHold(err)
	}
	if m.ArchivedBytes > 0 && m.Hold == "" {
		fmt.Fprintln(c.progress, "warning: a backup with --local does not keep the cluster from deleting archived "+
			"data; save this data with `mainstem tier copy`")
	}
	done := datadir.LastBackup{ID: m.ID, Index: m.Index, TakenAt: m.TakenAt}
	if _, err := c.request(ctx, http.MethodPost, wire.BackupDonePath, done); err != nil {
		c.note("the backup is complete, but the node could not record its time: %v", err)
	}
	if location == "-" { // The standard output contains the backup.
		c.note("%s", describeBackup(m))
		return nil
	}
	return c.printResult(m, "%s at %s", describeBackup(m), describeLocation(location))
}

func describeBackup(m backup.Manifest) string {
	content := "complete"
	if m.Base != nil {
		content = "changes since " + m.Base.ID
	}
	if m.ArchivedBytes > 0 {
		content += ", except for " + formatBytes(int64(m.ArchivedBytes)) + " in the object store of the tier"
	}
	return fmt.Sprintf("created backup %s (%s) up to log index %d: %s in %s", m.ID, content, m.Index,
		formatBytes(m.Bytes()), withUnit(len(m.Objects), "object"))
}

// withUnit returns a number with a noun, such as "1 stream" or "2 streams".
func withUnit[T int | uint64](n T, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}

// Open implements backup.Source. It requests the data from the node.
func (c *backupCreate) Open(ctx context.Context, base backup.Request) (io.ReadCloser, error) {
	query := url.Values{}
	if base.ClusterID != "" {
		query.Set(wire.ParamBaseCluster, base.ClusterID)
		query.Set(wire.ParamBaseIndex, strconv.FormatUint(base.Index, 10))
	}
	if c.local {
		query.Set(wire.ParamLocal, "true")
	}
	node, err := c.selectNode(ctx)
	if err != nil {
		return nil, err
	}
	res, err := c.open(ctx, http.MethodPost, node, wire.BackupPath+"?"+query.Encode(), "application/octet-stream", base.Records)
	if err == nil {
		return c.limitRate(ctx, res.Body), nil
	}
	var p struct{ Reason string }
	refused, ok := errors.AsType[*statusError](err)
	if ok && json.Unmarshal(refused.body, &p) == nil && p.Reason == wire.ReasonBaseMismatch {
		return nil, fmt.Errorf("%w: %s", backup.ErrBaseMismatch, problemDetail(refused.body))
	}
	return nil, err
}

func (c *backupCreate) limitRate(ctx context.Context, body io.ReadCloser) io.ReadCloser {
	if c.bytesPerSecond == 0 {
		return body
	}
	return &rateLimitedReader{ctx: ctx, ReadCloser: body,
		limiter: rate.NewLimiter(rate.Limit(c.bytesPerSecond), bytesPerSecondMin)}
}

// rateLimitedReader implements io.Reader, which has no context argument. It therefore stores the
// context.
type rateLimitedReader struct {
	io.ReadCloser
	ctx     context.Context
	limiter *rate.Limiter
}

func (r *rateLimitedReader) Read(p []byte) (int, error) {
	n, err := r.ReadCloser.Read(p[:min(len(p), bytesPerSecondMin)])
	if waitErr := r.limiter.WaitN(r.ctx, n); err == nil {
		err = waitErr
	}
	return n, err
}

func (b *backupCommands) listCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "list LOCATION",
		Short: "List backups",
		Long: "List the backups in a location. The command also reports incomplete backups, and marks those whose " +
			"base is missing.\n\n" +
			objectstore.LocationHelp,
		Aliases: []string{"ls"},
		Args:    argCount(1, 1),
		RunE:    func(cmd *cobra.Command, args []string) error { return b.list(cmd.Context(), args[0]) },
	}
}

func (b *backupCommands) list(ctx context.Context, location string) (err error) {
	store, err := objectstore.OpenForReading(location, b.stores)
	if err != nil {
		return fmt.Errorf("open %s: %w", location, err)
	}
	defer func() { err = errors.Join(err, store.Close(err == nil)) }()
	backups, invalid, err := backup.List(ctx, convert.Backups(store))
	if err != nil {
		return err
	}
	for _, id := range slices.Sorted(maps.Keys(invalid)) {
		if errors.Is(invalid[id], coldstorage.ErrUnreadable) {
			b.note("%s is not listed: %v", id, coldstorage.ErrUnreadable)
		} else {
			b.note("%s is not a complete backup: %v", id, invalid[id])
		}
	}
	broken := backup.BrokenChains(backups, invalid)
	if b.json {
		type listed struct {
			backup.Manifest
			Problem string `json:"problem,omitempty"` // why the backup cannot be restored
		}
		printed := []listed{}
		for _, m := range backups {
			printed = append(printed, listed{m, broken[m.ID]})
		}
		return b.printResult(printed, "")
	}
	w := newTable(b.out)
	fmt.Fprintln(w, "BACKUP\tCREATED\tLOG INDEX\tCLUSTER\tNODE\tBYTES\tBASED ON")
	for _, m := range backups {
		base := "-"
		if m.Base != nil {
			base = m.Base.ID
		}
		if problem := broken[m.ID]; problem != "" {
			base += " (cannot be restored: " + problem + ")"
		}
		fmt.Fprintf(w, "%s\t%s\t%d\t%s\t%s\t%d\t%s\n", m.ID, m.TakenAt.Format(time.RFC3339), m.Index, m.ClusterID,
			m.NodeID, m.Bytes(), base)
	}
	return w.Flush()
}

func (b *backupCommands) verifyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "verify LOCATION",
		Short: "Verify a backup",
		Long: "Verify a backup: read all its data, and that of the backups on which it is based, as a restore does. " +
			"The command names damaged files. It checks archived data only with --tier-url.\n\n" +
			objectstore.LocationHelp,
		Args: argCount(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return b.withChain(cmd.Context(), args[0], func(c *backup.Chain) error {
				bar := newProgress(b.progress, b.quiet, c.Bytes(), 0)
				v, err := c.Verify(cmd.Context(), bar.set)
				bar.end()
				if err != nil {
					return err
				}
				// The backup is valid in any case, so a scheduled verification must not fail here.
				if rival, _ := c.Rival(cmd.Context(), cluster.Supersedes); rival != nil && rival.NeedsChoice() {
					b.warnOfRival(c, rival)
				}
				return b.printVerified(c.Manifest().ID, v)
			})
		},
	}
	b.addChainFlags(cmd)
	return cmd
}

func (b *backupCommands) printVerified(id string, v backup.Verified) error {
	counts := fmt.Sprintf("%s in %s of %s, %d keys", formatBytes(v.Bytes), withUnit(v.Objects, "object"),
		withUnit(v.Backups, "backup"), v.Pairs)
	if v.UncheckedBytes > 0 {
		return b.printResult(v, "the files of backup %s are intact: %s; %s of archived data were NOT checked; "+
			"add --tier-url", id, counts, formatBytes(int64(v.UncheckedBytes)))
	}
	if v.ArchivedBytes > 0 {
		counts += ", " + formatBytes(int64(v.ArchivedBytes)) + " of archived data"
	}
	return b.printResult(v, "backup %s is valid: %s", id, counts)
}

func (b *backupCommands) addChainFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&b.tierURL, "tier-url", "", "`URL` of the object store with the archived data of the backup")
	cmd.Flags().StringVar(&b.id, "backup", "", "`ID` of the backup (default: the last one)")
}

// withChain calls use with a backup and the backups on which it is based.
func (b *backupCommands) withChain(ctx context.Context, location string, use func(*backup.Chain) error) (err error) {
	store, err := objectstore.OpenForReading(location, b.stores)
	if err != nil {
		return fmt.Errorf("open %s: %w", location, err)
	}
	defer func() { err = errors.Join(err, store.Close(err == nil)) }()
	chain, err := backup.Load(ctx, convert.Backups(store), b.id)
	if err != nil {
		return explainLocation(err, location)
	}
	if b.tierURL == "" {
		return use(chain)
	}
	bucket, err := objectstore.OpenBucket(b.tierURL, b.stores)
	if err != nil {
		return fmt.Errorf("--tier-url: %w", err)
	}
	defer func() { err = errors.Join(err, bucket.Close(true)) }()
	chain, err = chain.WithTier(ctx, func(ctx context.Context, owner string, e stream.Extent) ([]byte, error) {
		return tier.ReadExtent(ctx, bucket, owner, e)
	})
	if err != nil {
		return err
	}
	return use(chain)
}

var _ backup.Source = (*backupCreate)(nil)
