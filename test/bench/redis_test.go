package bench

import (
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
)

// startRedis starts Redis with a value of appendfsync, and the relay for its readers. The first call builds the relay
// in buildDir.
func startRedis(t *testing.T, fsync, buildDir string) running {
	program, relay := harness.Need(t, "redis-server"), filepath.Join(buildDir, "relay")
	if _, err := exec.LookPath(relay); err != nil {
		output(t, "go", "build", "-o", relay, "./test/bench/rival/relay")
	}
	dir, addr, relayAddr := harness.Dir(t), harness.FreeAddr(t), harness.FreeAddr(t)
	call := func(words ...string) error {
		c, err := dial(t, addr)
		if err != nil {
			return err
		}
		return c.redis(words...)
	}
	host, port, _ := net.SplitHostPort(addr)
	redis := startProgram(t, "Redis", program, "--bind", host, "--port", port, "--dir", dir, "--save", "",
		"--appendonly", "yes", "--appendfsync", fsync)
	harness.Eventually(t, time.Minute, "a write to Redis", func() error { return call("SET", "warm-up", "1") })
	pids := []int{redis.Pid(), startProgram(t, "relay", relay, relayAddr, addr).Pid()}
	url := "http://" + relayAddr + base
	waitFor(t, url+"/warm-up", http.MethodGet)
	return running{
		reads: []string{url}, pids: pids,
		create: func(a answer) (answerWriter, error) {
			c, err := dial(t, addr)
			return &redisWriter{connection: c, key: harness.StreamPath(a.Name)}, err
		},
		storedBytes: func() float64 {
			if err := call("SAVE"); err != nil {
				t.Fatal(err)
			}
			return sizeOfFiles(t, filepath.Join(dir, "dump.rdb"))
		},
	}
}

// The relay turns these fields of entries into the names of events.
const (
	tokenField = "t"
	endField   = "end"
)

// redisWriter writes an answer to a Redis stream, with one entry for each token.
type redisWriter struct {
	*connection
	key    string
	hasTTL bool
}

func (w *redisWriter) append(token string) error {
	if err := w.add(tokenField, token); err != nil || w.hasTTL {
		return err
	}
	w.hasTTL = true // The first entry has created the key.
	return w.redis("EXPIRE", w.key, answerTTL)
}

func (w *redisWriter) close() error { return w.add(endField, "") }

func (w *redisWriter) add(field, text string) error { return w.redis("XADD", w.key, "*", field, text) }

// redis sends a command whose reply is a status, a number or the ID of an entry.
func (c *connection) redis(words ...string) error {
	request := fmt.Appendf(nil, "*%d\r\n", len(words))
	for _, word := range words {
		request = fmt.Appendf(request, "$%d\r\n%s\r\n", len(word), word)
	}
	if _, err := c.Write(request); err != nil {
		return err
	}
	reply, err := c.replies.ReadString('\n')
	switch {
	case strings.HasPrefix(reply, "-"):
		return fmt.Errorf("%s: %s", words[0], reply)
	case strings.HasPrefix(reply, "$"):
		_, err = c.replies.ReadString('\n')
	}
	return err
}
