package cli

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"mainstem/client"
	"mainstem/cmd/mainstem/migrate"
	"mainstem/internal/textfile"
	"mainstem/node/settings"
	"mainstem/stream"
)

const (
	fromTokenVariable = "STREAM_FROM_TOKEN"
	importParallelMax = 64
)

const serverImportHelp = "With --from, the command copies streams from another server of the protocol to Mainstem. " +
	"Name them as arguments or with --names. Without names, the source must be Mainstem. Repeat the command " +
	"after an interruption: it compares the existing data with the source and appends only the rest, so it " +
	"also needs the permission to read. --on-conflict then applies only to streams with different data.\n\n" +
	"--from copies up to 1,000,000 streams, and keeps one response of up to 1 GiB in memory for each of --parallel. " +
	"Copying renews a TTL on both servers. --resume compares only the part of each stream that it copied last. The " +
	"command sends smaller appends if the target rejects a body, but cannot split a JSON message.\n\n"

// serverImport is the command import with --from.
type serverImport struct {
	*streamCommands
	from, fromToken   string
	namesFile, prefix string
	resumeFile        string
	follow            bool
	parallel          int

	shown migrate.Status
}

func (s *serverImport) addSourceFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&s.from, "from", "", "copy from the server with this base `URL` of streams")
	f.StringVar(&s.fromToken, "from-token", "", "`TOKEN` or complete Authorization header for --from; the variable "+
		fromTokenVariable+" hides it from the list of processes")
	f.StringVar(&s.namesFile, "names", "", "`FILE` with the names of the streams to copy, one per line")
	f.StringVar(&s.prefix, "prefix", "", "copy the streams of a Mainstem server whose names begin with `PREFIX`")
	f.StringVar(&s.resumeFile, "resume", "", "`FILE` for the positions, so that a restart does not read all data again")
	f.BoolVarP(&s.follow, "follow", "f", false, "keep copying new data until Ctrl-C")
	f.IntVar(&s.parallel, "parallel", 8, "copy `N` streams at the same time, at most 64")
	cmd.MarkFlagsMutuallyExclusive("from", "input")
}

// checkArgs rejects arguments and flags that would have no effect.
func (s *serverImport) checkArgs(cmd *cobra.Command, names []string) error {
	if s.from == "" {
		for _, flag := range []string{"from", "from-token", "names", "prefix", "resume", "follow", "parallel"} {
			if cmd.Flags().Changed(flag) {
				return fmt.Errorf("--%s needs a source; add --from URL", flag)
			}
		}
		if len(names) == 1 && fileExists(names[0]) {
			return fmt.Errorf("%[1]s is a file; use --input %[1]s", names[0])
		}
		return noArgs(cmd, names)
	}
	switch {
	case strings.ContainsAny(s.from, "@?"): // Messages and the file of --resume contain the URL.
		return errors.New("--from must not contain credentials or a query; use --from-token")
	case fileExists(s.from):
		return fmt.Errorf("--from needs a URL, but %[1]s is a file; use --input %[1]s", s.from)
	case s.parallel < 1 || s.parallel > importParallelMax:
		return fmt.Errorf("--parallel %d: use 1 to %d", s.parallel, importParallelMax)
	case s.prefix != "" && (len(names) > 0 || s.namesFile != ""):
		return errors.New("use --prefix or names of streams, not both")
	}
	return nil
}

func fileExists(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

func (s *serverImport) run(ctx context.Context, names []string, onConflict conflictPolicy, onReplay replayPolicy) (err error) {
	if err := onConflict.check(); err != nil {
		return err
	}
	cfg := migrate.Config{Prefix: s.prefix, Parallel: s.parallel, Follow: s.follow,
		Skip:     onConflict == conflictSkip,
		Progress: s.show, Problem: func(err error) { fmt.Fprintln(textWriter{s.progress}, err) }}
	if cfg.Names, err = s.readNames(ctx, names); err != nil {
		return err
	}
	from := withStreamPath(withScheme(s.from))
	if cfg.Source, err = s.connectSource(ctx, from); err != nil {
		return fmt.Errorf("--from: %w", err)
	}
	if cfg.Target, err = s.connect(ctx); err != nil {
		return err
	}
	if err := s.checkTarget(from); err != nil {
		return err
	}
	if cfg.Positions, err = migrate.OpenPositions(s.resumeFile, from); err != nil {
		return fmt.Errorf("--resume: %w", err)
	}
	// The guard and the migration print from different goroutines.
	s.progress = &lockedWriter{w: s.progress}
	guard, err := onReplay.newGuard(s.target, cfg.Target, s.note)
	if err != nil {
		return err
	}
	cfg.Guard = guard
	if onConflict == conflictReplace {
		cfg.Replace = func(ctx context.Context, with migrate.Stream, warn func(error)) (string, error) {
			return replaceStream(ctx, cfg.Target, with, guard, warn)
		}
	}
	status, err := migrate.Run(ctx, cfg)
	err = guard.explainInterruption(ctx, err)
	s.show(status)
	if s.json {
		err = errors.Join(err, printJSON(s.out, map[string]any{"streams": status.Streams, "copied": status.Copied,
			"skipped": status.Skipped, "missing": status.Missing, "failed": status.Failed, "bytes": status.Bytes}))
	}
	switch {
	case status.Missing > 0 && len(names) == 1 && fileExists(names[0]):
		s.note("%[1]s is a file; to copy the streams that it names, use --names %[1]s", names[0])
	case err == nil && s.follow:
		s.note("to complete the import, stop the writers and repeat the command without --follow")
	case err == nil && status.Streams == 0:
		return errors.New("the source lists no streams; check --prefix and the permissions of --from-token")
	}
	return err
}

// checkTarget rejects a target with the URL of the source. It prints both, because a server can have
// several URLs, and a context or a variable can select the target.
func (s *serverImport) checkTarget(from string) error {
	to, err := s.target.resolve()
	if err != nil {
		return err
	}
	canonical := func(address string) string {
		return strings.Replace(strings.TrimRight(address, "/"), "://localhost:", "://127.0.0.1:", 1)
	}
	urls := mapURLs(to.URLs, withStreamPath)
	for _, address := range urls {
		if canonical(address) == canonical(from) {
			return fmt.Errorf("the source and the target are the same server, %s; select the target with --url", from)
		}
	}
	s.note("copying from %s to %s", from, strings.Join(mapURLs(urls, withoutPassword), ", "))
	return nil
}

// connectSource returns a client that has none of the credentials for the target.
func (s *serverImport) connectSource(ctx context.Context, from string) (*client.Client, error) {
	token := tidyToken(cmp.Or(s.fromToken, settings.Variable(s.environ, fromTokenVariable)))
	if err := checkToken(token); err != nil {
		return nil, err
	}
	c, err := client.New(client.Config{URL: from, Authorization: authorization(token),
		HTTPClient: migrate.NewSourceHTTPClient(s.parallel)})
	if err != nil {
		return nil, err
	}
	var refused *refusedError
	if err = checkServer(ctx, from); errors.As(err, &refused) {
		return nil, errors.New(refused.withoutSolution() + "; check the URL of the source")
	}
	return c, err
}

// readNames returns the names of the arguments and the file in their canonical form, or nil if there
// are neither arguments nor a file.
func (s *serverImport) readNames(ctx context.Context, texts []string) (names []string, err error) {
	if s.namesFile != "" {
		f, _, err := s.openInput(ctx, s.namesFile, nil)
		if err != nil {
			return nil, fmt.Errorf("--names: %w", err)
		}
		defer f.Close()
		lines := bufio.NewScanner(textfile.NewReader(f))
		for len(texts) <= migrate.StreamsMax && lines.Scan() {
			if !utf8.Valid(lines.Bytes()) || bytes.IndexByte(lines.Bytes(), 0) >= 0 {
				return nil, fmt.Errorf("--names %s: a line contains %s", s.namesFile, textfile.Unusual(lines.Bytes()))
			}
			if bytes.IndexByte(bytes.TrimSpace(lines.Bytes()), '\r') >= 0 {
				return nil, fmt.Errorf("--names %s: the lines end with CR; save the file with LF or CRLF", s.namesFile)
			}
			if line := strings.TrimSpace(strings.TrimPrefix(lines.Text(), textfile.Mark)); line != "" {
				texts = append(texts, line)
			}
		}
		if err := lines.Err(); err != nil {
			return nil, fmt.Errorf("--names %s: %w; write one name per line", s.namesFile, err)
		}
		if len(texts) == 0 || len(texts) > migrate.StreamsMax {
			return nil, fmt.Errorf("--names %s: write 1 to %d names, one per line", s.namesFile, migrate.StreamsMax)
		}
	}
	for _, text := range texts {
		name, err := stream.ParseName(text)
		if err != nil {
			return nil, fmt.Errorf("stream %.80q: %w", text, err)
		}
		names = append(names, string(name))
	}
	return names, nil
}

// show prints the status if it has changed.
func (s *serverImport) show(status migrate.Status) {
	if status != s.shown {
		s.note("%d of %d streams up to date, %d skipped, %d missing, %d failed; copied %s", status.Copied,
			status.Streams, status.Skipped, status.Missing, status.Failed, formatBytes(status.Bytes))
	}
	s.shown = status
}

// lockedWriter makes a writer safe for concurrent use.
type lockedWriter struct {
	mu sync.Mutex
	w  io.Writer
}

func (l *lockedWriter) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.w.Write(p)
}
