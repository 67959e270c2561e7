package cli

import (
	"encoding/json"
	"fmt"
	"io"

	"github.com/spf13/cobra"
)

// AddJSONFlag adds --json to a command that prints with PrintResult, and to the commands below it.
func AddJSONFlag(cmd *cobra.Command) {
	cmd.PersistentFlags().Bool("json", false, "print the result as JSON")
}

// PrintResult prints result as a line of JSON if cmd has received --json, and otherwise text as a line.
func PrintResult(cmd *cobra.Command, result any, text string) error {
	return printLine(cmd.OutOrStdout(), wantsJSON(cmd), result, text)
}

// printLine prints result as JSON, or text.
func printLine(out io.Writer, asJSON bool, result any, text string) error {
	if asJSON {
		return printJSON(out, result)
	}
	_, err := fmt.Fprintln(out, text)
	return err
}

func wantsJSON(cmd *cobra.Command) bool { return cmd.Flag("json").Value.String() == "true" }

func printJSON(out io.Writer, result any) error {
	return json.NewEncoder(textWriter{out}).Encode(result)
}

// notes prints what is not the result of a command.
type notes struct {
	progress io.Writer // the standard error
	quiet    bool
}

// note prints a line to the standard error, unless --quiet is set.
func (n *notes) note(format string, args ...any) {
	if !n.quiet {
		fmt.Fprintf(textWriter{n.progress}, format+"\n", args...)
	}
}
