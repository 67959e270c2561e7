package cli

import (
	"bytes"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"mainstem/internal/tasks"
)

const watchIntervalMin = 100 * time.Millisecond

// statusWatch adds colours and --watch to `cluster status`.
type statusWatch struct {
	node     *nodeClient
	in       Invocation
	once     func(*cobra.Command, []string) error // prints the status to node.out
	watch    bool
	interval time.Duration
}

func (n *nodeClient) withWatch(in Invocation, status *cobra.Command) *cobra.Command {
	w := &statusWatch{node: n, in: in, once: status.RunE}
	status.RunE = w.run
	status.Flags().BoolVarP(&w.watch, "watch", "w", false,
		"update the status until Ctrl-C; name several nodes with --url to continue when one fails")
	status.Flags().DurationVar(&w.interval, "interval", time.Second, "time between two updates of --watch")
	return status
}

func (w *statusWatch) run(cmd *cobra.Command, args []string) error {
	out := withColours(w.in.Stdout, w.in.Environ, tableHeader(), lineStarts(red, "no status:|  problem:"),
		lineStarts(green, "The cluster accepts writes,"), lineStarts(red, `(?:The cluster|Node \S+) accepts no \w+,`),
		cells(green, "leader"), cells(red, `damaged|\(none\)|rejected,.*`), cells(red, `no|no \(.*?\)`),
		cells(red, "full[,:].*?"), cells(yellow, "non-voter|low[,:].*?"))
	if !w.watch {
		w.node.out = textWriter{out}
		return w.once(cmd, args)
	}
	if w.interval < watchIntervalMin {
		return fmt.Errorf("--interval %s: use %s or more", w.interval, watchIntervalMin)
	}
	for ctx := cmd.Context(); ; {
		var status bytes.Buffer // The old status remains visible during the request.
		w.node.out = textWriter{&status}
		err := w.once(cmd, args)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil { // A node can accept connections and still fail.
			w.node.urls = append(w.node.urls[1:], w.node.urls[0])
		}
		if err := w.print(out, status.String(), explainTLSError(err)); err != nil {
			return err
		}
		if tasks.Sleep(ctx, w.interval) != nil {
			return nil
		}
	}
}

// print prints one update. On a terminal, it replaces the previous one.
func (w *statusWatch) print(out io.Writer, status string, failure error) error {
	if failure != nil {
		if w.node.json {
			return printJSON(out, map[string]string{"error": failure.Error()})
		}
		status = fmt.Sprintf("no status: %v\n", escapeControls(failure.Error(), "\n"))
	}
	if !w.node.json {
		status = fmt.Sprintf("%s, every %s. Press Ctrl-C to stop.\n\n%s\n",
			time.Now().Format(time.TimeOnly), w.interval, status)
		if acceptsControls(w.in.Stdout, w.in.Environ) {
			status = clearScreen + status
		}
	}
	_, err := io.WriteString(out, status)
	return err
}
