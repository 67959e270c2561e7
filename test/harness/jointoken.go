package harness

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

// JoinTokenIn returns the path of the join token file in a directory. It creates the file if
// necessary.
func JoinTokenIn(t testing.TB, dir string) string {
	t.Helper()
	path := filepath.Join(dir, "join-token")
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return path
	}
	if err := os.WriteFile(path, []byte(rand.Text()+rand.Text()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// credentialSetting matches an argument or a variable that makes a node require credentials from clients.
var credentialSetting = regexp.MustCompile(`^--auth-|^DS_AUTH__(API|JWT|SIGNED|FORWARD)|mtls$`)

// needsToken reports whether the nodes must authenticate each other: nodes on other hosts can connect to this one, or it
// requires credentials and has join addresses.
func (n *Node) needsToken() bool {
	host, _, _ := net.SplitHostPort(n.PeerAddr)
	ip := net.ParseIP(host)
	return ip == nil || !ip.IsLoopback() || len(n.Join) > 0 && slices.ContainsFunc(slices.Concat(n.Wrap, n.Args), credentialSetting.MatchString)
}
