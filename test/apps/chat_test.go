package apps

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

// TestChat starts examples/chat as its README says, and uses it in Chromium. With -update, it writes the screenshots.
func TestChat(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	bin, data := t.TempDir(), t.TempDir()
	if err := os.Symlink(harness.Binary(t), filepath.Join(bin, "mainstem")); err != nil {
		t.Fatal(err)
	}
	harness.Need(t, "examples/chat/node_modules")
	first, second, node := harness.FreeAddr(t), harness.FreeAddr(t), harness.FreeAddr(t)
	variables := func(data, application, node string) []string {
		return []string{
			"PATH=" + bin + ":" + os.Getenv("PATH"), "DATA_DIR=" + data, "HOST=127.0.0.1", portVariable(application),
			"DS_URL=", "OPENAI_MODEL=", "npm_config_update_notifier=false",
			"DS_SERVER__BIND_ADDRESS=" + node,
			"DS_CLUSTER__PEER_ADDRESS=" + harness.FreeAddr(t), "DS_CLUSTER__GOSSIP_ADDRESS=" + harness.FreeAddr(t),
		}
	}
	dir := filepath.Join(harness.Root(t), "examples", "chat")
	startProgram(t, variables(data, first, node), "npm", "start", "--prefix", dir).waitOutput(t, "Open http://"+first)

	env := []string{"DATA_DIR=" + data, fmt.Sprint("SCREENSHOTS=", *update), fmt.Sprint("SOAK=", tiers.Includes(tiers.Soak))}
	p := startWithChromium(t, env, "chat.mjs", "http://"+first, "http://"+second, "http://"+node)
	for _, step := range []string{
		"the scripted model works", "answers continue and stop", "branches, approvals and overlaps work",
		"outages and deletions work", "typed text is kept", "a tab stays with its user", "all checks passed",
	} {
		p.waitOutput(t, step)
	}

	// make cluster tells users to export DS_URL with several addresses, and without a key.
	server, nodes := filepath.Join(dir, "dist", "server.js"), "DS_URL=http://"+node+",http://"+node
	for key, output := range map[string]string{"": "unset DS_URL", fileText(t, filepath.Join(data, "private.pem")): "Open http://"} {
		env := append(variables(data, harness.FreeAddr(t), node), nodes, "STREAMS_PRIVATE_KEY="+key)
		startProgram(t, env, "node", server).waitOutput(t, output)
	}

	// The signal reaches only the application, and its node must end too.
	node = harness.FreeAddr(t)
	p = startProgram(t, variables(t.TempDir(), harness.FreeAddr(t), node), "node", server)
	p.waitOutput(t, "Open http://")
	if err := syscall.Kill(p.Pid(), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, stepTimeout, "the end of the node", func() error {
		conn, err := net.Dial("tcp", node)
		if errors.Is(err, syscall.ECONNREFUSED) {
			return nil
		}
		if err != nil {
			return err
		}
		return errors.Join(errors.New("the node still listens"), conn.Close())
	})
}
