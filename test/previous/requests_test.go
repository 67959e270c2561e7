package previous

import (
	"bytes"
	"compress/gzip"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"mainstem/test/harness"
)

const (
	secret = "the secret with which the tests sign their tokens"
	// userClaims are those of a login, and pageClaims those of a token that a backend gives to a page.
	userClaims = `"sub":"ann"`
	pageClaims = `"streams":["users/ann/**"],"scope":"mainstem:read"`
	// backendClaims give all rights on streams.
	backendClaims = `"streams":["**"],"scope":"mainstem:read mainstem:append mainstem:create mainstem:delete"`
)

func streamRequests(s *session) {
	s.serve()
	writesAndReads(s)
	producersAndConditions(s)
	positionsAndForks(s)
	lifetimesAndLabels(s)
	s.send("preflight", "OPTIONS text", "Origin: https://app.example.com | Access-Control-Request-Method: POST | "+
		"Access-Control-Request-Headers: content-type,authorization", "")
	s.send("read of a page", "GET text?offset=-1", "Origin: https://app.example.com", "")
	s.get("alias", "/streams/text?offset=-1")
	s.get("unknown route", "/v1/invented")
	for _, probe := range []string{"livez", "startupz", "readyz", "healthz"} {
		s.get(probe, "/"+probe)
	}
}

func writesAndReads(s *session) {
	first := s.send("create", "PUT text", asText, "one\n").Next()
	s.send("create again", "PUT text", asText, "")
	s.send("create with another type", "PUT text", asJSON, "")
	tail := s.send("append", "POST text", asText, "two ä\n").Next()
	s.send("append with another type", "POST text", asJSON, "1")
	s.send("empty append", "POST text", asText, "")
	s.send("append to a missing stream", "POST missing", asText, "x")
	tag := s.get("read", "text?offset=-1").Header.Get("Etag")
	s.send("read with a tag", "GET text?offset=-1", "If-None-Match: "+tag, "")
	s.get("read without an offset", "text")
	s.get("read from an offset", "text?offset="+first)
	incarnation, _, _ := strings.Cut(first, "_")
	s.get("read from an offset plus 1", fmt.Sprintf("text?offset=%s_%016d", incarnation, len("one\n")+1))
	s.get("read from the tail", "text?offset="+tail)
	s.get("read from now", "text?offset=now")
	s.get("read from an invalid offset", "text?offset=x")
	s.get("read a missing stream", "missing")
	s.send("head", "HEAD text", "", "")
	s.send("head of a missing stream", "HEAD missing", "", "")

	s.send("create JSON", "PUT a%20b/%C3%A4", asJSON, `[1, {"a": "ä<"}]`)
	s.send("append JSON", "POST a%20b/%C3%A4", asJSON+"Stream-Timing: true", `[[2,3],null]`)
	s.send("append invalid JSON", "POST a%20b/%C3%A4", asJSON, `{`)
	s.send("close", "POST a%20b/%C3%A4", asJSON+"Stream-Closed: true", `"end"`)
	s.send("close again", "POST a%20b/%C3%A4", "Stream-Closed: true", "")
	s.send("append after the close", "POST a%20b/%C3%A4", asJSON, "4")
	s.get("read JSON", "a%20b/%C3%A4?offset=-1")
	s.send("delete", "DELETE a%20b/%C3%A4", "", "")
	s.send("delete again", "DELETE a%20b/%C3%A4", "", "")

	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	w.Write([]byte(prose(700 << 10)))
	w.Close()
	s.send("create without a type", "PUT large", "", "")
	s.send("large append", "POST large", asBinary, prose(700<<10))
	s.send("compressed append", "POST large", asBinary+"Content-Encoding: gzip", packed.String())
	s.get("second chunk", "large?offset="+s.get("first chunk", "large?offset=-1").Next())
	s.prepare("PUT prose", asText, prose(100<<10))
	s.send("read with gzip", "GET prose?offset=-1", "Accept-Encoding: gzip", "")
	s.send("read as a browser", "GET prose?offset=-1", "Accept-Encoding: gzip, deflate, br, zstd", "")
	s.prepare("PUT binary", asBinary, prose(100<<10))
	s.send("binary read as a browser", "GET binary?offset=-1", "Accept-Encoding: gzip, deflate, br, zstd", "")
}

func producersAndConditions(s *session) {
	as := func(epoch, seq int) string {
		return fmt.Sprintf("%sProducer-Id: p | Producer-Epoch: %d | Producer-Seq: %d | ", asJSON, epoch, seq)
	}
	created := s.prepare("PUT produced", asJSON, "")
	ticket := s.send("producer", "POST produced", as(1, 0)+"Stream-Ticket: new", "0").Header.Get("Stream-Ticket")
	s.send("duplicate", "POST produced", as(1, 0), "0")
	s.send("gap", "POST produced", as(1, 5), "5")
	s.send("old epoch", "POST produced", as(0, 0), "0")
	part := `{"stream":%q,"ticket":%q,"producer_id":"p","producer_epoch":1,"producer_seq":1,"body":"[1,2]"}`
	s.send("shared append", "POST /v1/appends", asJSON,
		"["+fmt.Sprintf(part, "produced", ticket)+","+fmt.Sprintf(part, "text", ticket)+"]")
	s.send("sequence", "POST produced", asJSON+"Stream-Seq: b", "3")
	s.send("lower sequence", "POST produced", asJSON+"Stream-Seq: a", "4")

	tail := s.prepare("HEAD produced", "", "").Next()
	s.send("true condition", "POST produced", asJSON+`If-Match: "`+tail+`"`, "4")
	s.send("false condition", "POST produced", asJSON+`If-Match: "`+tail+`"`, "5")
	s.send("false expected offset", "POST produced", asJSON+"Stream-Expected-Offset: "+tail, "5")
	s.send("exclusive creation", "PUT produced", asJSON+"If-None-Match: *", "")
	s.prepare("DELETE produced", "", "")
	s.prepare("PUT produced", asJSON, "")
	s.send("replaced stream", "POST produced", asJSON+"Stream-Incarnation: "+created.Header.Get("Stream-Incarnation"), "6")
	s.get("offset of a replaced stream", "produced?offset="+tail)
}

func positionsAndForks(s *session) {
	second := s.prepare("PUT counted", asJSON, "[0,1,2]").Next()
	third := s.send("checkpoint", "POST counted", asJSON+"Stream-Checkpoint: mark", "[3,4]").Next()
	s.prepare("POST counted", asJSON, "5")
	for _, position := range []string{"tail:2", "index:5", "index:9", "checkpoint:mark", "time:2000-01-01"} {
		s.get("position "+position, "counted?offset="+position)
	}
	s.get("page", "counted?before=now&limit=2")
	s.get("older page", "counted?limit=2&before="+second)
	s.get("page of appends", "counted?before=now&view=appends&limit=2")

	source := "Stream-Forked-From: /v1/stream/counted | "
	s.send("fork", "PUT fork", source+"Stream-Fork-Offset: "+second+" | Stream-Fork-Sub-Offset: 1", "")
	s.send("append to a fork", "POST fork", asJSON, "30")
	s.get("read a fork", "fork?offset=-1")
	s.send("trim", "PATCH counted", "Stream-Earliest-Offset: "+third, "")
	s.get("read after a trim", "counted?offset=-1")
	s.get("read a trimmed offset", "counted?offset="+second)
	s.send("delete a source", "DELETE counted", "", "")
	s.get("read a deleted source", "counted?offset=-1")
	s.send("erase a source", "PATCH counted", "Stream-Erase: true", "")
	s.get("read a fork after the erase", "fork?offset=-1")
}

func lifetimesAndLabels(s *session) {
	s.send("create with a lifetime", "PUT kept", asJSON+"Stream-Expires-At: 2100-01-02T03:04:05Z | Stream-Retention-Bytes: 4096", "")
	s.send("head with a lifetime", "HEAD kept", "", "")
	s.send("change the lifetime", "PATCH kept", "Stream-TTL: 3600 | Stream-TTL-After-Close: 7200", "")
	s.send("append with labels", "POST kept", asJSON+"Stream-Labels: title=Caf%C3%A9&state=running", "1")
	s.send("close with labels", "POST kept", "Stream-Closed: true | Stream-Labels: state=", "")
	s.send("head after the close", "HEAD kept", "", "")

	s.send("create with a lease", "PUT leased", asJSON+`Stream-Lease: 3600 | Stream-Will: "lost"`, "1")
	tail := s.send("heartbeat", "POST leased", "Stream-Lease: 3600", "").Next()
	s.prepare("POST leased", "Stream-Lease: 1", "")
	s.prepare("GET leased?live=long-poll&offset="+tail, "", "")
	s.get("read after the lease", "leased?offset=-1")
	s.send("append after the lease", "POST leased", asJSON, "2")

	s.prepare("PUT failed", asJSON+"Stream-Lease: 3600", "1")
	s.prepare("POST failed", "Stream-Closed: true | Stream-Close-Reason: lease_expired", "")
	s.send("head after a failed writer", "HEAD failed", "", "")
	s.get("details of a failed writer", "/v1/streams?name=failed")
}

func requestsToFullFolder(s *session) {
	s.serve("--config=" + writeFile(s.t, filepath.Join(s.dir, "quotas.toml"),
		"[[streams.quotas]]\nfolders = \"*/\"\nmax_bytes = 4000\n"))
	s.prepare("PUT full/a", asText, strings.Repeat("x", 3200))
	s.send("append to a full folder", "POST full/a", asText, strings.Repeat("x", 900))
	s.send("close with labels in a full folder", "POST full/a", "Stream-Closed: true | Stream-Labels: error="+strings.Repeat("x", 900), "")
}

// requestsOfOtherPages come from a page that may read, but not write.
func requestsOfOtherPages(s *session) {
	const page = asJSON + "Origin: https://blog.example.com | Sec-Fetch-Site: cross-site"
	s.serve("--config=" + writeFile(s.t, filepath.Join(s.dir, "origins.toml"), "[http]\ncors_origins = []\n"))
	s.prepare("PUT public", asJSON+"Stream-Closed: true", "1")
	ticket := s.send("read of another page", "GET public?offset=-1&ticket=new", page, "").Header.Get("Stream-Ticket")
	s.send("shared read of another page", "POST /v1/reads", page, fmt.Sprintf(`[{"stream":"public","offset":"-1","ticket":%q}]`, ticket))
	s.send("creation of another page", "PUT other", page, "")
}

func folderRequests(s *session) {
	rules := filepath.Join(harness.Root(s.t), "test", "releases", "rules.toml")
	s.serve("--config=" + rules)
	s.prepare("PUT users/1/a", asJSON+"Stream-Labels: state=running | Stream-TTL: 3600", "[1,2]")
	s.prepare("POST users/1/a", asJSON+"Producer-Id: p | Producer-Epoch: 0 | Producer-Seq: 0", "3")
	s.prepare("PUT users/1/b", asText+"Stream-Closed: true", "done")
	s.prepare("PUT users/2/a", "Stream-Forked-From: /v1/stream/users/1/a", "")
	s.send("append that a rule creates", "POST users/ruled/a", asText, "x")
	s.send("head of a ruled stream", "HEAD users/ruled/a", "", "")
	for _, query := range []string{
		"prefix=users/", "prefix=users/&limit=1", "prefix=users/&after=users/1/b&actions=true", "prefix=users/&delimiter=/",
		"prefix=users/&label=state", "prefix=users/&usage=true", "forked_from=users/1/a", "name=users/1/a", "name=missing",
		"prefix=nobody/", "limit=0",
	} {
		s.get("list "+query, "/v1/streams?"+query)
	}
	tracesOfRequests(s)
	s.send("try to delete a folder", "DELETE /v1/streams?prefix=users/1/&dry_run=true", "", "")
	s.send("delete a folder", "DELETE /v1/streams?prefix=users/2/", "", "")
	s.send("erase a folder", "DELETE /v1/streams?prefix=users/1/&erase=true", "", "")
	s.prepare("DELETE /v1/streams?prefix=users/&block=3600", "", "")
	s.get("list the blocks", "/v1/streams?blocks=true")
}

// tracesOfRequests notes what the node keeps of a refused upload and of a deleted attachment. No erase may run meanwhile.
func tracesOfRequests(s *session) {
	const upload = "a refused upload"
	s.prepare("DELETE /v1/streams?prefix=late/&block=3600", "", "")
	s.fetch("PUT late/a", asText, upload)
	s.prepare("DELETE /v1/streams?unblock=late/", "", "")
	isStored := false
	_ = filepath.WalkDir(s.node.Dir, func(path string, _ fs.DirEntry, _ error) error {
		content, _ := os.ReadFile(path) // Directories and removed files have none.
		isStored = isStored || bytes.Contains(content, []byte(upload))
		return nil
	})
	s.note("disk after a refused upload", []string{fmt.Sprint("has the body: ", isStored)})

	hash := strings.Repeat("0a", sha256.Size)
	s.prepare("PUT files/"+hash, "", "")
	s.prepare("DELETE files/"+hash, "", "")
	for began := time.Now(); !strings.Contains(s.node.Log(), "/files/") && time.Since(began) < harness.Limit(5*time.Second); {
		time.Sleep(10 * time.Millisecond) // The line can follow the response.
	}
	s.note("log after the delete of an attachment", []string{fmt.Sprint("has the hash: ", strings.Contains(s.node.Log(), hash))})
}

func subscriptionRequests(s *session) {
	const path = "__ds/subscriptions/jobs"
	s.serve()
	s.prepare("PUT wakes", asJSON, "")
	settings := `{"pattern":"jobs/*","type":"pull-wake","wake_stream":"wakes","lease_ttl_ms":600000}`
	s.send("subscribe", "PUT "+path, asJSON, settings)
	s.send("subscribe again", "PUT "+path, asJSON, settings)
	s.send("claim without work", "POST "+path+"/claim", asJSON, `{"worker":"w"}`)
	tail := s.prepare("PUT jobs/1", asText, "work").Next()
	s.get("wake", "wakes?offset=-1&live=long-poll")
	var claim struct {
		WakeID     string `json:"wake_id"`
		Generation int
		Token      string
	}
	json.Unmarshal(s.send("claim", "POST "+path+"/claim", asJSON, `{"worker":"w"}`).Body, &claim)
	s.send("second claim", "POST "+path+"/claim", asJSON, `{"worker":"other"}`)
	s.send("acknowledge", "POST "+path+"/ack", asJSON+"Authorization: Bearer "+claim.Token, fmt.Sprintf(
		`{"wake_id":%q,"generation":%d,"done":true,"acks":[{"stream":"jobs/1","offset":%q}]}`, claim.WakeID, claim.Generation, tail))
	s.get("subscription", path)
	s.get("subscriptions", "__ds/subscriptions")
	s.send("unsubscribe", "DELETE "+path, "", "")
}

func accessRequests(s *session) {
	key := s.serveWithAccessControl()
	s.token = key
	s.prepare("PUT users/ann/chat", asJSON, "1")
	s.prepare("PUT users/bob/chat", asJSON, "1")
	for _, client := range []struct{ name, token string }{
		{"a key", key}, {"a backend", jwt(backendClaims)}, {"a user", jwt(userClaims)}, {"a page", jwt(pageClaims)},
		{"a forger", jwt(userClaims) + "x"}, {"nobody", ""},
	} {
		s.token = client.token
		s.get("permissions of "+client.name, "__ds/access")
		s.get("own read of "+client.name, "users/ann/chat?offset=-1")
		s.get("other read of "+client.name, "users/bob/chat?offset=-1")
		s.send("append of "+client.name, "POST users/ann/chat", asJSON, "2")
		s.get("list of "+client.name, "/v1/streams?prefix=users/&delimiter=/")
	}
	s.get("token in the query", "users/ann/chat?offset=-1&token="+jwt(pageClaims))
	s.token = jwt(userClaims)
	s.send("ticket of a user", "POST users/ann/chat",
		asJSON+"Producer-Id: p | Producer-Epoch: 0 | Producer-Seq: 0 | Stream-Ticket: new", "3")

	const deletes = `,"scopes":["read","delete"]`
	for _, client := range []struct{ name, token string }{
		{"a key", key}, {"a backend", jwt(`"sub":"app","streams":"**"` + deletes)}, {"a user", jwt(userClaims)},
		{"a service account", jwt(`"sub":"app","client_id":"app","streams":"users/**"` + deletes)},
		{"a user who looks like a backend", jwt(userClaims + `,"client_id":"ann"`)},
	} {
		s.token = key
		s.prepare("DELETE /v1/streams?prefix=users/ann/&block=3600", "", "")
		s.token = client.token
		s.send("unblock of "+client.name, "DELETE /v1/streams?unblock=users/ann/", "", "")
	}
}

// serveWithAccessControl starts a node that accepts the results of jwt, and the API key that it returns.
func (s *session) serveWithAccessControl(args ...string) (key string) {
	key, entry := s.newKey("app", "read,append,create,delete")
	keys := writeFile(s.t, filepath.Join(s.dir, "keys.toml"), entry)
	keySet := writeFile(s.t, filepath.Join(s.dir, "jwks.json"),
		fmt.Sprintf(`{"keys":[{"kty":"oct","alg":"HS256","k":%q}]}`, base64.RawURLEncoding.EncodeToString([]byte(secret))))
	config := writeFile(s.t, filepath.Join(s.dir, "access.toml"), fmt.Sprintf(`[auth.jwt]
jwks_path = %q
algorithms = ["HS256"]
[[auth.jwt.grants]]
streams = ["users/{sub}/**"]
scopes = ["read", "append", "create", "delete"]
`, keySet))
	s.serve(append(args, "--auth-keys="+keys, "--config="+config)...)
	return key
}

// jwt returns a JWT with claims.
func jwt(claims string) string {
	encode := base64.RawURLEncoding.EncodeToString
	payload := fmt.Appendf(nil, `{%s,"exp":%d}`, claims, time.Now().Add(time.Hour).Unix())
	signed := encode([]byte(`{"alg":"HS256","typ":"JWT"}`)) + "." + encode(payload)
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(signed))
	return signed + "." + encode(mac.Sum(nil))
}

// commands runs what scripts run. Output without --json is for people, except for data and names.
func commands(s *session) {
	s.serve()
	s.run("stream create chat [1,2] --content-type json --ttl 1h --json", "")
	s.run("stream create chat --content-type text/plain --json", "")
	s.run("stream append chat --lines --producer p --checkpoint mark --json", "{\"a\":\"ä\"}\n4\n")
	s.run("stream append chat 5 --if-match -1 --json", "")
	s.run("stream append logs/app --create --content-type text/plain --json", "one\ntwo\n")
	s.run("stream update chat --label title=Trip --retain-age 7d --json", "")
	s.run("stream fork chat draft --json", "")
	s.run("stream close chat --json", "")
	for _, command := range []string{
		"stream append chat 6", "stream read chat", "stream read chat --lines --last 1", "stream read chat --checkpoint mark",
		"stream read logs/app", "stream read missing", "stream read chat --follow", "stream tail chat -n 1",
		"stream show chat --json", "stream show missing --json", "stream producers chat --json", "stream list",
		"stream list --json", "stream du --json", "stream invented", "auth check --json",
		"export --stream chat", "export --output all.json --json", "stream delete draft --json",
		"stream delete --prefix logs/ --yes --json", "import --input all.json --on-conflict skip --json",
		"stream read draft", "subscription create jobs --pattern jobs/* --wake-stream draft --json",
		"subscription show jobs --json", "subscription delete jobs --json",
	} {
		s.run(command, "")
	}
	_, code := s.execute("", "runs")
	s.note("runs", []string{fmt.Sprint("exit code ", code)})
	findings, _ := s.execute("", "doctor") // They depend on the machine.
	s.note("the end of doctor", regexp.MustCompile(`(?m)^Summary:`).FindAllString(string(findings), -1))
}

// restores records what a stream with a lease becomes in both kinds of restores, and the choice of a backup.
func restores(s *session) {
	s.serve()
	n, backups := s.node, s.t.TempDir()
	s.prepare("PUT answer", asJSON+`Stream-Lease: 3600 | Stream-Will: "lost"`, "1")
	note := func(step, name string) {
		r := s.fetch("GET "+name+"?offset=-1", "", "")
		s.note(step, []string{fmt.Sprintf("%s, closed: %v", r.Body, r.Closed())})
	}
	s.execute("", "backup", "create", backups, "--url", n.URL())
	s.execute("", "backup", "restore", backups, "--streams", "answer", "--prefix", "copy/", "--url", n.URL())
	note("lease in a restored stream", "copy/answer")
	n.Kill()
	n.Dir = s.t.TempDir()
	s.execute("", "backup", "restore", backups, "--data-dir", n.Dir, "--node-id", n.ID, "--peer-addr", n.PeerAddr)
	n.Start()
	n.WaitReady()
	s.client.CloseIdleConnections()
	note("lease in a restored cluster", "answer")

	n.Kill()
	n.Dir = s.t.TempDir()
	n.Start()
	n.WaitReady()
	time.Sleep(time.Second) // IDs sort by the second of their backup.
	s.execute("", "backup", "create", backups, "--url", n.URL())
	_, code := s.execute("", "backup", "restore", backups, "--data-dir", s.t.TempDir(), "--node-id", n.ID)
	s.note("restore after a reinstall", []string{fmt.Sprint("exit code ", code)})
}

// defaults records the value of each setting, on this machine and in a small container.
func defaults(s *session) {
	for step, env := range map[string][]string{"defaults": nil, "defaults in 256 MiB": smallContainer,
		"defaults that follow": {"DS_RAFT__HEARTBEAT_TIMEOUT=3s", "DS_RAFT__ELECTION_TIMEOUT=3s", "DS_SERVER__SHUTDOWN_TIMEOUT=2s"}} {
		s.env = env
		output, code := s.execute("", "config", "show", "--data-dir=data", "--node-id=n1")
		s.note(step, append(strings.Split(string(output), "\n"), fmt.Sprint("exit code ", code)))
	}
}
