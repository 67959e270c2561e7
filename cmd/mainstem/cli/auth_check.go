package cli

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"mainstem/auth"
	"mainstem/httpapi/admit"
	"mainstem/httpapi/problem"
	"mainstem/internal/textfile"
	"mainstem/stream"
)

// checkedTokenBytesMax limits a token on the standard input.
const checkedTokenBytesMax = 64 << 10

// checkCommand holds the flags of `mainstem auth check`.
type checkCommand struct {
	target *target
	stream string
	json   bool
	in     io.Reader
	out    io.Writer
}

// accessReport is the result of `mainstem auth check`.
type accessReport struct {
	Accepted bool   `json:"accepted"`
	Refusal  string `json:"refusal,omitempty"`
	auth.Description
	Node          admit.Description          `json:"node,omitzero"`
	Claims        map[string]json.RawMessage `json:"claims,omitempty"`        // of a JWT; not verified if it is refused
	StreamActions []string                   `json:"stream_actions,omitzero"` // with --stream

	streamRefusal string // set if only backends can use the stream, and the client is none
}

func newCheckCommand(in Invocation) *cobra.Command {
	c := &checkCommand{target: newStreamTarget(in.Environ), in: in.Stdin, out: textWriter{in.Stdout}}
	cmd := &cobra.Command{
		Use:   "check [TOKEN]",
		Short: "Explain what a token or key may do",
		Long: "Ask a node what an API key or a token may do, or why it is refused, and which limits it has on this node. For a JWT, the command also prints " +
			"the claims. The argument - reads the token from the standard input. Without an argument, the command " +
			"checks the token that `mainstem stream` would use.\n\n" +
			"The exit code is 1 if the token is refused, or if it permits nothing for --stream.",
		Example: "  mainstem auth check \"$token\" --stream users/alice/chat\n" +
			"  mainstem auth token --key private.pem --sub alice | mainstem auth check -",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 1 { // The message of argCount could contain the token.
				return errors.New("there are several arguments; pass only the token, without the word Bearer")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error { return c.run(cmd.Context(), args) },
	}
	c.target.addFlags(cmd.Flags())
	cmd.Flags().StringVar(&c.stream, "stream", "", "`NAME` of a stream; the command prints the actions that are permitted for it")
	cmd.Flags().BoolVar(&c.json, "json", false, "print the result as JSON")
	return cmd
}

func (c *checkCommand) run(ctx context.Context, args []string) error {
	if err := c.setToken(ctx, args); err != nil {
		return err
	}
	to, err := c.target.resolve()
	if err != nil {
		return err
	}
	report, err := requestAccess(ctx, to, c.stream)
	if err != nil {
		return err
	}
	if c.json {
		err = printJSON(c.out, report)
	} else {
		err = c.print(report)
	}
	switch {
	case err != nil:
		return err
	case !report.Accepted:
		return errors.New("refused: " + report.Refusal)
	case report.StreamActions != nil && len(report.StreamActions) == 0:
		return errors.New(cmp.Or(report.streamRefusal, "no pattern of the token matches the stream "+c.stream))
	}
	return nil
}

// setToken makes the argument the token of the target.
func (c *checkCommand) setToken(ctx context.Context, args []string) error {
	if len(args) == 0 {
		return nil
	}
	token := args[0]
	if token == "-" {
		in := interruptible(ctx, c.in)
		defer in.Close()
		content, err := io.ReadAll(io.LimitReader(in, checkedTokenBytesMax))
		if err != nil {
			return fmt.Errorf("read the token: %w", err)
		}
		token = string(textfile.Decode(content))
	}
	if c.target.token = strings.TrimSpace(token); c.target.token == "" { // The target would select another token.
		return errors.New("the token is empty")
	}
	return nil
}

// requestAccess asks the first node that responds. It never uses the admin token of a local node.
func requestAccess(ctx context.Context, to server, streamName string) (report accessReport, err error) {
	urls, err := reachableFirst(ctx, mapURLs(to.URLs, withStreamPath), to.context)
	if err != nil {
		return report, err
	}
	node := newAdminClient(nil)
	node.urls, node.token, node.hasUserToken = urls, to.Token, true
	body, err := node.fetch(ctx, nodeTimeout, http.MethodGet, urls[0], "/__ds/access", nil)
	report.Claims = claimsOf(to.Token)
	if response, ok := errors.AsType[*statusError](err); ok &&
		(response.status == http.StatusUnauthorized || response.status == http.StatusForbidden) {
		report.Refusal, report.AccessControl, report.Permissions = problemDetail(body), true, []auth.Grant{}
		return report, nil
	}
	if err != nil {
		return report, err
	}
	limits := struct{ Node *admit.Description }{&report.Node}
	if json.Unmarshal(body, &report.Description) != nil || json.Unmarshal(body, &limits) != nil || report.Permissions == nil {
		return report, fmt.Errorf("the server at %s is not a Mainstem node; correct --url", withoutPassword(urls[0]))
	}
	report.Accepted = true
	if streamName != "" && !report.PerRequest {
		err = report.addStream(ctx, node, streamName)
	}
	return report, err
}

// addStream adds the actions on a stream. The permissions do not show whether the client counts as a backend, so it tries a read.
func (r *accessReport) addStream(ctx context.Context, node *adminClient, streamName string) error {
	name, err := stream.ParseName(streamName)
	if err != nil {
		return fmt.Errorf("--stream: %w", err)
	}
	r.StreamActions = r.ActionsOn(name)
	if len(r.StreamActions) == 0 || !strings.Contains(string(name), "/"+auth.BackendPrefix) {
		return nil
	}
	body, err := node.fetch(ctx, nodeTimeout, http.MethodGet, node.urls[0], "/"+string(name)+"?offset=now", nil)
	if _, isResponse := errors.AsType[*statusError](err); !isResponse {
		return err
	}
	var refusal struct{ Cause string }
	if json.Unmarshal(body, &refusal) == nil && refusal.Cause == problem.OnlyForBackends.Cause {
		r.streamRefusal = problem.OnlyForBackends.What + "; " + problem.OnlyForBackends.Remedy
		r.StreamActions = slices.DeleteFunc(r.StreamActions, func(action string) bool { return action != auth.Delete.String() })
	}
	return nil
}

// claimsOf returns the claims of a JWT without a check of its signature, or nil for another token.
func claimsOf(token string) (claims map[string]json.RawMessage) {
	if parts := strings.Split(token, "."); len(parts) == 3 {
		payload, err := base64.RawURLEncoding.DecodeString(parts[1])
		if err == nil && json.Unmarshal(payload, &claims) == nil {
			return claims
		}
	}
	return nil
}

func (c *checkCommand) print(r accessReport) error {
	w := newTable(c.out)
	if r.Claims != nil {
		claims, err := json.Marshal(r.Claims)
		if err != nil {
			return err
		}
		fmt.Fprintf(w, "claims\t%s\n", claims)
	}
	switch {
	case !r.Accepted:
	case !r.AccessControl:
		fmt.Fprintln(w, "the node has no access control: it ignores the token, and every client can use all streams")
	case r.PerRequest:
		fmt.Fprintln(w, "the authorisation service has accepted this request; it decides about each request separately")
	default:
		expires := "never"
		if !r.ExpiresAt.IsZero() {
			expires = r.ExpiresAt.UTC().Format(time.RFC3339)
		}
		fmt.Fprintf(w, "client\t%s\nexpires\t%s\n", escapeControls(r.Name, ""), expires)
		for _, g := range r.Permissions {
			fmt.Fprintf(w, "may\t%s: %s\n", strings.Join(g.Actions, ", "), strings.Join(g.Streams, " "))
		}
		if r.StreamActions != nil {
			fmt.Fprintf(w, "stream\t%s: %s\n", cmp.Or(strings.Join(r.StreamActions, ", "), "nothing"), c.stream)
		}
	}
	printClientLimits(w, r.Node)
	return w.Flush()
}

func printClientLimits(w io.Writer, d admit.Description) {
	if d.Client != "" {
		fmt.Fprintf(w, "limits\tof %s, on this node\n", escapeControls(d.Client, ""))
	}
	for _, l := range d.Limits {
		amount, name := strconv.FormatInt(l.Max, 10), strings.ReplaceAll(l.Name, "_", " ")
		if strings.Contains(name, "bytes") {
			amount = formatBytes(l.Max)
		}
		fmt.Fprintf(w, "limit\t%s: %s (%s)\n", escapeControls(name, ""), amount, escapeControls(l.Setting, ""))
	}
}
