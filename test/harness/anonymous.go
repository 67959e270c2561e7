package harness

import (
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
)

// These expressions match flags, variables and the content of files.
var (
	choosesAccess = regexp.MustCompile(
		`(?i)anonymous|api_key|signed.url|jwks|auth.jwt.key|auth.forward|auth__jwt__key|\[auth\.jwt\]`)
	admitsOthers = regexp.MustCompile(`(?i)join.token.file|public.url|allowed.hosts|trusted.proxies`)
)

// needsAnonymous reports whether a node with these arguments would refuse to start, because it is not local and the test
// has not chosen its access control.
func (n *Node) needsAnonymous(args []string) bool {
	words := slices.Concat(n.Wrap, args)
	for _, variable := range os.Environ() {
		if strings.HasPrefix(variable, "DS_") {
			words = append(words, variable)
		}
	}
	for i, arg := range args {
		path, isConfig := strings.CutPrefix(arg, "--config=")
		if arg == "--config" && i+1 < len(args) {
			path, isConfig = args[i+1], true
		}
		if isConfig {
			content, _ := os.ReadFile(path) // The node reports a missing file.
			words = append(words, string(content))
		}
	}
	// The path of a temporary directory contains the name of the test.
	words = slices.DeleteFunc(words, func(word string) bool { return strings.HasPrefix(word, "/") })
	text := strings.Join(words, " ")
	addr, err := netip.ParseAddrPort(n.Addr)
	isLocal := err == nil && addr.Addr().IsLoopback() && !admitsOthers.MatchString(text) && !slices.Contains(n.Args, "--addr")
	return !isLocal && !strings.Contains(text, "--auth-keys") && !choosesAccess.MatchString(text)
}
