package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
)

// confirmation is the flag --yes of a command that can drop or repeat messages. On a terminal, each such command states its
// effect and asks. A script needs --yes if the command drops the messages of streams that it does not name one by one.
type confirmation struct{ yes bool }

func (c *confirmation) addFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&c.yes, "yes", false, "do not ask for confirmation")
}

// require asks on a terminal. Without one, it returns an error that ends with "add --yes to" and the action.
func (c *confirmation) require(cmd *cobra.Command, effect, action string) error {
	switch {
	case c.yes:
		return nil
	case !isTerminal(cmd.InOrStdin()):
		return fmt.Errorf("%s; nothing was changed; add --yes to %s", strings.ReplaceAll(effect, "\n", "; "), action)
	}
	return askToContinue(cmd.Context(), cmd.InOrStdin(), cmd.ErrOrStderr(), effect)
}

// askOnTerminal asks if somebody can see the question and answer it, and otherwise lets the command continue.
func (c *confirmation) askOnTerminal(cmd *cobra.Command, effect string) error {
	if c.yes || !isTerminal(cmd.InOrStdin()) || !isTerminal(cmd.ErrOrStderr()) {
		return nil
	}
	return askToContinue(cmd.Context(), cmd.InOrStdin(), cmd.ErrOrStderr(), effect)
}

func askToContinue(ctx context.Context, in io.Reader, out io.Writer, effect string) error {
	fmt.Fprintf(textWriter{out}, "%s\nContinue? [y/N] ", effect)
	answers := make(chan string, 1)
	go func() { // A read of the terminal does not end with ctx.
		var answer string
		_, _ = fmt.Fscanln(in, &answer) // No answer means no.
		answers <- strings.ToLower(answer)
	}()
	select {
	case answer := <-answers:
		if answer == "y" || answer == "yes" {
			return nil
		}
		return errors.New("nothing was changed")
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
