package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/schollz/progressbar/v3"
	"github.com/spf13/cobra"

	"mainstem/cmd/mainstem/bench"
)

// errInvalidResult is the error of a measurement during which the server made errors. The printed
// result contains them.
var errInvalidResult = errors.New("the server lost, duplicated, reordered or rejected messages, so the result is invalid")

const benchServerTimeout = 10 * time.Second // for the header of a request

func newBenchCommand(in Invocation) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "bench",
		Short: "Benchmark the throughput and latency of a server or disk",
		Long: "Measure the performance of a server that implements the Durable Streams protocol, or of a disk. " +
			"The connections are distributed over all URLs.\n\n" +
			"The command reads all data back. If the server has lost, duplicated, reordered or rejected messages, " +
			"the exit code is 1. The command needs CPU time itself. If it runs on the same machine as the server, " +
			"compare the result only with other results from this machine.\n\n" +
			"These arguments give typical loads:\n\n" +
			"    1 writer     append --connections 1 --streams 1\n" +
			"    256 writers  append --connections 256 --streams 256\n" +
			"    batches      batch --connections 4 --streams 4\n" +
			"    64 KiB       append --connections 8 --streams 8 --size 65536\n" +
			"    SSE          fanout --mode sse --readers 1000 --rate 20\n" +
			"    catch-up     catchup\n" +
			"    creates      create\n" +
			"    AI answers   answers\n" +
			"    first reads  firstread\n" +
			"\nFor catchup, compare MB/s. firstread reads from the caches of the server; only `make bench` empties them " +
			"with a restart.",
		Example: "  mainstem bench append --connections 64 --streams 64\n" +
			"  mainstem bench fanout --readers 1000 --rate 20 --mode sse\n" +
			"  mainstem bench append --against http://127.0.0.1:4500/v1/stream --rounds 3",
	}
	for _, name := range bench.Scenarios() {
		cmd.AddCommand(scenarioCommand(in, name))
	}
	cmd.AddCommand(discardServerCommand(), benchDiskCommand())
	return cmd
}

// benchScenario holds the flags of a scenario.
type benchScenario struct {
	config         bench.Config
	target         *target
	headers        []string // of --header, without the token
	contextName    string   // source of the URLs, or ""
	against        []string
	rounds         int
	json           bool
	stdout, stderr io.Writer
}

func scenarioCommand(in Invocation, name string) *cobra.Command {
	b := &benchScenario{config: bench.Defaults(name), target: newStreamTarget(in.Environ),
		stdout: textWriter{in.Stdout}, stderr: in.Stderr}
	cmd := &cobra.Command{
		Use: name, Short: bench.Help(name), Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return b.run(cmd.Context()) },
	}
	f, c := cmd.Flags(), &b.config
	b.target.addFlags(f)
	f.StringSliceVar(&c.Targets, "target", nil,
		"complete base `URLS` of any server, in place of --url; variables and contexts then do not apply")
	cmd.MarkFlagsMutuallyExclusive("target", "url")
	cmd.MarkFlagsMutuallyExclusive("target", "context")
	f.DurationVar(&c.Duration, "duration", c.Duration, "duration of the measurement")
	f.DurationVar(&c.Warmup, "warmup", c.Warmup, "duration of the load before the measurement")
	f.IntVar(&c.Connections, "connections", c.Connections, "`NUMBER` of concurrent writers or readers")
	f.IntVar(&c.Streams, "streams", c.Streams, "`NUMBER` of streams")
	f.IntVar(&c.Size, "size", c.Size, "size of a message in `BYTES`")
	acceptSizes(f.Lookup("size"))
	f.IntVar(&c.Batch, "batch", c.Batch, "`NUMBER` of messages in one append")
	if name == "fanout" || name == "mixed" || name == "answers" {
		f.IntVar(&c.Readers, "readers", c.Readers, "`NUMBER` of live readers of all streams")
		f.Float64Var(&c.Rate, "rate", c.Rate, "`NUMBER` of messages per second in all streams; -1 for no limit")
		f.StringVar(&c.Mode, "mode", c.Mode, "`MODE` of the readers: sse or long-poll")
	}
	if name == "catchup" {
		f.IntVar(&c.Megabytes, "megabytes", c.Megabytes, "size of the stream in `MB`")
	}
	if name == "firstread" {
		f.IntVar(&c.Megabytes, "megabytes", c.Megabytes, "size of all streams in `MB`")
	}
	f.BoolVar(&c.Bytes, "bytes", false, "send bytes instead of JSON messages")
	f.StringArrayVar(&b.headers, "header", nil,
		"`HEADER` of every request, such as 'Name: value'; you can repeat this flag")
	f.DurationVar(&c.Timeout, "timeout", c.Timeout, "time limit of a request, and of the last deliveries")
	f.BoolVar(&c.Blind, "blind", false, "do not read the data back")
	f.BoolVar(&c.Keep, "keep", false, "do not delete the streams at the end")
	f.IntSliceVar(&c.Pids, "pid", nil,
		"process `IDS` of the server on this machine, to measure its CPU time and memory")
	f.StringVar(&c.Label, "label", "", "`NAME` of the server in the result (default: its URL)")
	f.StringSliceVar(&b.against, "against", nil, "base `URLS` of another server, to compare both")
	f.IntVar(&b.rounds, "rounds", 3, "`NUMBER` of measurements of each server with --against")
	f.BoolVar(&b.json, "json", false, "print each result as a line of JSON, and the comparison last")
	return cmd
}

// selectServer sets the URLs and the headers of the measured server.
func (b *benchScenario) selectServer() error {
	token := b.target.token
	if b.config.Targets == nil {
		s, err := b.target.resolve()
		if err != nil {
			return err
		}
		b.config.Targets, token, b.contextName = mapURLs(s.URLs, withStreamPath), s.Token, s.context
	}
	if b.config.Label == "" && len(b.config.Targets) > 0 {
		b.config.Label = withoutPassword(b.config.Targets[0])
	}
	b.config.Headers = b.headers
	isAuthorization := func(header string) bool { return strings.HasPrefix(strings.ToLower(header), "authorization:") }
	if token != "" && !slices.ContainsFunc(b.headers, isAuthorization) {
		b.config.Headers = append([]string{"Authorization: " + authorization(token)}, b.headers...)
	}
	return checkToken(token)
}

func (b *benchScenario) run(ctx context.Context) error {
	if err := b.selectServer(); err != nil {
		return err
	}
	var removeBar func()
	b.config.Progress, removeBar = benchProgress(b.stderr)
	if err := b.config.Validate(); err != nil {
		return err
	}
	show := func(r *bench.Result) error {
		removeBar()
		if b.json {
			return json.NewEncoder(b.stdout).Encode(r)
		}
		return r.Print(b.stdout)
	}
	if len(b.against) > 0 {
		return b.compare(ctx, show)
	}
	r, err := bench.Run(ctx, b.config)
	if err != nil {
		removeBar()
		return explainBenchError(ctx, err, b.config.Targets, b.contextName)
	}
	if err := show(r); err != nil {
		return err
	}
	if !r.OK {
		return errInvalidResult
	}
	return nil
}

// explainBenchError returns the reason why a node is unreachable, or else the error of the measurement.
func explainBenchError(ctx context.Context, err error, urls []string, contextName string) error {
	for _, address := range urls {
		if reason := checkServer(ctx, address); reason != nil && ctx.Err() == nil {
			return explainContext(reason, contextName)
		}
	}
	return err
}

// compare measures two servers alternately.
func (b *benchScenario) compare(ctx context.Context, show func(*bench.Result) error) error {
	other := b.config
	other.Targets, other.Label, other.Pids = b.against, withoutPassword(b.against[0]), nil
	other.Headers = b.headers // The other server must not receive the token.
	if err := other.Validate(); err != nil {
		return fmt.Errorf("--against: %w", err)
	}
	if b.rounds < 1 {
		return fmt.Errorf("--rounds %d: use 1 or more", b.rounds)
	}
	var showErr error
	c, err := bench.Compare(ctx, b.config, other, b.rounds,
		func(r *bench.Result) { showErr = errors.Join(showErr, show(r)) })
	if err := errors.Join(err, showErr); err != nil {
		if refused, ok := errors.AsType[*refusedError](explainBenchError(ctx, err, b.against, "")); ok {
			return fmt.Errorf("--against: %s; start the other server, or correct the URL", refused.withoutSolution())
		}
		return explainBenchError(ctx, err, slices.Concat(b.config.Targets, b.against), "")
	}
	if b.json {
		err = json.NewEncoder(b.stdout).Encode(c)
	} else {
		err = c.Print(b.stdout)
	}
	if err == nil && !c.OK {
		err = errInvalidResult
	}
	return err
}

// benchProgress returns functions that update and remove a progress bar on a terminal.
func benchProgress(to io.Writer) (update func(step string, done float64), remove func()) {
	if !isTerminal(to) {
		return nil, func() {}
	}
	const steps = 1000
	bar := progressbar.NewOptions(steps, progressbar.OptionSetWriter(to), progressbar.OptionClearOnFinish(),
		progressbar.OptionSetPredictTime(false), progressbar.OptionThrottle(progressInterval))
	update = func(step string, done float64) {
		bar.Describe(step)
		_ = bar.Set(min(int(done*steps), steps-1)) // An error of the terminal must not end the measurement.
	}
	return update, func() { _ = bar.Clear() }
}

func discardServerCommand() *cobra.Command {
	addr := "127.0.0.1:4400"
	cmd := &cobra.Command{
		Use:   "discard-server",
		Short: "Start a server that discards all data, as an HTTP baseline",
		Long: "Start a server that accepts all requests and discards their data. Its results with `mainstem bench " +
			"append --blind` are the upper limit for an HTTP server on this machine.",
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			l, err := net.Listen("tcp", addr)
			if err != nil {
				return fmt.Errorf("--addr %s: %w", addr, err)
			}
			fmt.Fprintf(cmd.OutOrStdout(), "http://%s\n", l.Addr())
			server := &http.Server{Handler: bench.DiscardHandler(), ReadHeaderTimeout: benchServerTimeout}
			defer context.AfterFunc(cmd.Context(), func() { _ = server.Close() })()
			if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
				return err
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&addr, "addr", addr, "`ADDRESS` of the server")
	return cmd
}
