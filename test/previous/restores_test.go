package previous

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"mainstem/test/harness"
)

// restoreBesideOldNodes restores one of three nodes, while the other two keep their data.
func restoreBesideOldNodes(s *session) {
	s.serveCluster(3, "--allow-anonymous")
	n, backups := s.node, s.t.TempDir()
	s.prepare("PUT orders", asText, "saved")
	s.execute("", "backup", "create", backups, "--url", n.URL())
	n.Kill()
	if err := os.RemoveAll(n.Dir); err != nil {
		s.t.Fatal(err)
	}
	s.execute("", "backup", "restore", backups, "--data-dir", n.Dir, "--node-id", n.ID, "--peer-addr", n.PeerAddr)
	n.Start()
	s.client.CloseIdleConnections()
	var r response
	harness.Eventually(s.t, time.Minute, "an append or its final refusal", func() error {
		r = s.fetch("POST orders", asText, " and split")
		if r.Status != http.StatusNoContent && !strings.Contains(string(r.Body), "empty data directories") {
			return fmt.Errorf("got %s, %v", r.Answer, r.err)
		}
		return nil
	})
	s.noteStatus("restore beside old nodes", r)
}
