package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"mainstem/client"
	"mainstem/internal/bytesize"
	"mainstem/internal/loglimit"
	"mainstem/node/settings"
	"mainstem/stream"
)

const (
	inputBufferSize = 64 << 10 // size of a pipe on Linux
	jsonType        = "application/json"
)

// Exit codes other than 0 and 1.
const (
	exitNotFound       = 3
	exitConflict       = 4
	exitUnauthorized   = 5
	exitOutcomeUnknown = 6
	exitStale          = 7
)

const exitCodeHelp = `Exit codes:

    0  success
    1  any other error
    3  the stream does not exist, or no longer has the offset
    4  conflict: the stream is closed, has other properties, or has another tail
    5  the credentials are missing, invalid or insufficient
    6  the outcome is unknown: an append may or may not have been stored
    7  the output may be stale, because the node has no contact with a quorum`

// rejectionOf returns the response of the server in an error, or the zero value if there is none.
func rejectionOf(err error) client.Error {
	if e, ok := errors.AsType[*client.Error](err); ok {
		return *e
	}
	return client.Error{}
}

// exitCode returns the exit code for the error of a command.
func exitCode(err error) int {
	switch {
	case errors.Is(err, client.ErrStale):
		return exitStale
	case errors.Is(err, client.ErrOutcomeUnknown),
		rejectionOf(err).Reason == "OUTCOME_UNKNOWN": // after the last attempt of a request that the client has repeated
		return exitOutcomeUnknown
	case errors.Is(err, client.ErrNotFound), errors.Is(err, client.ErrGone):
		return exitNotFound
	case errors.Is(err, client.ErrConflict), errors.Is(err, client.ErrClosed):
		return exitConflict
	case errors.Is(err, client.ErrUnauthenticated), errors.Is(err, client.ErrPermission):
		return exitUnauthorized
	}
	return 1
}

// streamCommands are the commands that use streams over the protocol. They share these flags and
// outputs.
type streamCommands struct {
	in      io.Reader
	out     io.Writer
	notes   // also for results, so that out contains only data
	environ []string

	target     *target
	json       bool
	allowStale bool // the command only reads, and ends with reportStale
}

func newStreamCommands(in Invocation) *streamCommands {
	return &streamCommands{in: in.Stdin, out: in.Stdout, notes: notes{progress: in.Stderr}, environ: in.Environ,
		target: newStreamTarget(in.Environ)}
}

func newStreamCommand(in Invocation) *cobra.Command {
	s := newStreamCommands(in)
	cmd := &cobra.Command{
		Use:   "stream",
		Short: "Create, append to, read and delete streams",
		Long: "Create, append to, read and delete streams. Except for list and those marked \"Mainstem only\", these " +
			"commands work with any Durable Streams server. If the server becomes unavailable, they retry for up to " +
			"30 s where that is safe.\n\n" +
			"If none of the selected nodes can reach a quorum, read, list and `mainstem export` fall back to a " +
			"replica's local data. That data is committed but may be stale, so they exit with code 7.\n\n" +
			"Flags accept durations such as 7d and sizes such as 1G (1 GiB). On a terminal, names are decoded and " +
			"control characters are escaped. Files, pipes and --json get URL-escaped names and unmodified data. " +
			"--quiet never suppresses stream data or listings.\n\n" +
			exitCodeHelp,
		Example: "  mainstem stream create chat --content-type json\n" +
			"  mainstem stream append chat '{\"text\":\"hello\"}'\n" +
			"  mainstem stream read chat",
	}
	s.addFlags(cmd)
	s.addJSONFlag(cmd)
	cmd.AddCommand(s.createCommand(), s.appendCommand(), s.readCommand(), s.tailCommand(), s.listCommand(),
		s.showCommand(), s.forkCommand(), s.closeCommand(), s.deleteCommand(), s.updateCommand(),
		s.trimCommand(), s.eraseCommand(), s.blocksCommand(), s.unblockCommand(),
		s.producersCommand(), s.duCommand(), s.eraseStatusCommand())
	s.completeNames(cmd.Commands())
	return cmd
}

// addFlags adds the flags that select the server.
func (s *streamCommands) addFlags(cmd *cobra.Command) {
	f := cmd.PersistentFlags()
	s.target.addFlags(f)
	addFlagAlias(f, "token", "auth")
	f.BoolVarP(&s.quiet, "quiet", "q", false, "print neither progress nor the result")
}

func (s *streamCommands) addJSONFlag(cmd *cobra.Command) {
	cmd.PersistentFlags().BoolVar(&s.json, "json", false, "print the result as JSON, one object per line")
}

// connect returns a client for the server that the flags select.
func (s *streamCommands) connect(ctx context.Context) (*client.Client, error) {
	to, err := s.target.resolve()
	if err != nil {
		return nil, err
	}
	return newClient(ctx, to, client.Config{AllowStale: s.allowStale, Retrying: warnOfRetries(s.note)})
}

// warnOfRetries returns a function for client.Config.Retrying that limits the number of warnings.
func warnOfRetries(note func(string, ...any)) func(error) {
	limit := &loglimit.Limiter{Interval: 10 * time.Second}
	return func(err error) {
		if limit.Allow("") {
			note("warning: %v; trying again", err)
		}
	}
}

// newClient completes cfg, and returns a client for a server that responds. Without this check, the
// client would repeat the first request for 30 s if no server is running. to must be normalized.
func newClient(ctx context.Context, to server, cfg client.Config) (*client.Client, error) {
	urls, err := reachableFirst(ctx, mapURLs(to.URLs, withStreamPath), to.context)
	if err != nil {
		return nil, err
	}
	cfg.URL, cfg.OtherURLs, cfg.Authorization = urls[0], urls[1:], authorization(to.Token)
	return client.New(cfg)
}

// clientFunc executes a command that needs a client.
type clientFunc func(ctx context.Context, c *client.Client, args []string) error

// withClient returns the RunE function of a command.
func (s *streamCommands) withClient(run clientFunc) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		c, err := s.connect(cmd.Context())
		if err != nil {
			return err
		}
		return run(cmd.Context(), c, args)
	}
}

// withStaleReads is withClient for a command that only reads. Without a quorum, it uses the replica of a node.
func (s *streamCommands) withStaleReads(run clientFunc) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		s.allowStale = true
		c, err := s.connect(cmd.Context())
		if err != nil {
			return err
		}
		return reportStale(c, run(cmd.Context(), c, args))
	}
}

// reportStale returns the result of a command, or an error if the command has used a node without a leader.
func reportStale(c *client.Client, result error) error {
	const advice = "check the cluster with `mainstem cluster status`, and repeat the command later"
	switch {
	case !c.Stale():
		return result
	case result != nil: // not wrapped, because a stream that is missing on this replica may exist
		return fmt.Errorf("%v; %v; %s", result, client.ErrStale, advice)
	}
	return fmt.Errorf("%w; %s", client.ErrStale, advice)
}

// printResult prints a result: with --json as JSON to the standard output, otherwise as text to the
// standard error.
func (s *streamCommands) printResult(result any, format string, args ...any) error {
	if s.json {
		return printJSON(s.out, result)
	}
	s.note(format, args...)
	return nil
}

// openInput opens the data of a command: the file, the words of the command line, or the standard
// input. The size is negative if it is unknown.
func (s *streamCommands) openInput(ctx context.Context, file string, words []string) (in io.ReadCloser,
	size int64, err error) {
	switch {
	case file != "" && len(words) > 0:
		return nil, 0, errors.New("the command line contains data and --file; use one of them")
	case file != "":
		f, err := os.Open(file)
		if err != nil {
			return nil, 0, err
		}
		info, err := f.Stat()
		if err == nil && info.IsDir() {
			err = fmt.Errorf("%s is a directory; name a file", file)
		}
		if err != nil {
			return nil, 0, errors.Join(err, f.Close())
		}
		return f, info.Size(), nil
	case len(words) > 0:
		return io.NopCloser(strings.NewReader(strings.Join(words, " "))), -1, nil
	}
	return interruptible(ctx, s.in), -1, nil
}

// interruptible returns a reader for in that returns an error when ctx ends. Without it, Ctrl-C would not
// end a command that waits for data from a terminal or a pipe.
func interruptible(ctx context.Context, in io.Reader) io.ReadCloser {
	r, w := io.Pipe()
	go func() {
		_, err := io.CopyBuffer(w, struct{ io.Reader }{in}, make([]byte, inputBufferSize))
		w.CloseWithError(err)
	}()
	context.AfterFunc(ctx, func() { w.CloseWithError(context.Cause(ctx)) })
	return r
}

var errDataTooLong = fmt.Errorf("the data is longer than %s, the limit for one append; use --lines, or several appends",
	bytesize.Format(settings.BodyBytesMax))

// readData reads the data of one append.
func readData(in io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(in, settings.BodyBytesMax+1))
	if err == nil && len(data) > settings.BodyBytesMax {
		err = errDataTooLong
	}
	return data, err
}

// contentTypeOf returns the content type for the value of a flag.
func contentTypeOf(flag string) string {
	if flag == "json" {
		return jsonType
	}
	return flag
}

func isJSON(contentType string) bool {
	return stream.ContentType(contentType).JSON()
}
