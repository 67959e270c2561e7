package bench

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"
)

// Config selects the server and the load. Zero values mean the default of the scenario, or the
// general one in the comment.
type Config struct {
	Scenario string
	Targets  []string // base URLs of the nodes of the server; connections are distributed over them
	Label    string   // name of the server in the result; the first URL
	Headers  []string // "Name: value", for each request
	Pids     []int    // processes of the server on this machine, whose CPU time and memory are measured

	Roots *x509.CertPool // authorities of the targets with TLS; those of the system

	Duration time.Duration // of the measurement; 5 s
	Warmup   time.Duration // the same load before the measurement; 1 s; negative for none
	Timeout  time.Duration // of a request, and of the last deliveries; 30 s

	Connections int     // writers; readers in the scenario catchup; 16
	Streams     int     // 16
	Size        int     // bytes of a message; 256
	Bytes       bool    // Messages are bytes instead of JSON.
	Batch       int     // messages in an append; 1
	Readers     int     // live readers of all streams; 100
	Rate        float64 // messages per second in all streams with live readers; 100, or RateUnlimited
	Mode        string  // of live readers: ModeSSE or ModeLongPoll; ModeSSE
	Megabytes   int     // size of the data in the scenarios catchup and firstread; 64

	Blind bool // The messages are not read back.
	Keep  bool // The streams are not deleted after the run.

	// Progress is called with the completed part of a step, from 0 to 1.
	Progress func(step string, done float64)
	// Loaded is called in the scenarios catchup and firstread before the measurement, when the data is complete.
	// It can restart the server.
	Loaded func() error
}

// RateUnlimited lets each writer send the next message when the previous one is acknowledged.
const RateUnlimited = -1

// Modes of live readers.
const (
	ModeSSE      = "sse"
	ModeLongPoll = "long-poll"
)

// Validate returns an error for a configuration that cannot run.
func (c Config) Validate() error {
	if _, ok := scenarios()[c.Scenario]; !ok {
		return fmt.Errorf("unknown scenario %q; use one of %s", c.Scenario, strings.Join(Scenarios(), ", "))
	}
	if len(c.Targets) == 0 {
		return errors.New("there is no target; use the base URL of a server, such as http://127.0.0.1:4437/v1/stream")
	}
	for _, t := range c.Targets {
		if _, err := parseTarget(t); err != nil {
			return err
		}
	}
	for _, n := range []int{c.Connections, c.Streams, c.Size, c.Batch, c.Readers, c.Megabytes} {
		if n < 0 {
			return fmt.Errorf("the number %d must not be negative", n)
		}
	}
	for _, h := range c.Headers {
		if !strings.Contains(h, ":") || strings.ContainsAny(h, "\r\n") {
			return fmt.Errorf("invalid header %q; use 'Name: value'", h)
		}
	}
	if c.Mode != "" && c.Mode != ModeSSE && c.Mode != ModeLongPoll {
		return fmt.Errorf("unknown mode %q; use %s or %s", c.Mode, ModeSSE, ModeLongPoll)
	}
	if c.Rate < 0 && c.Rate != RateUnlimited {
		return fmt.Errorf("invalid rate %v; use a positive number of messages per second, or %d for no limit",
			c.Rate, RateUnlimited)
	}
	if c.Duration < 0 || c.Timeout < 0 {
		return errors.New("the duration and the timeout must not be negative")
	}
	return nil
}

// Defaults returns the default values of a scenario. It has no targets.
func Defaults(scenario string) Config { return Config{Scenario: scenario}.withDefaults() }

func (c Config) withDefaults() Config {
	s := scenarios()[c.Scenario].defaults
	c.Duration = cmp.Or(c.Duration, 5*time.Second)
	c.Warmup = cmp.Or(c.Warmup, time.Second)
	c.Timeout = cmp.Or(c.Timeout, 30*time.Second)
	c.Connections = cmp.Or(c.Connections, s.Connections, 16)
	c.Streams = cmp.Or(c.Streams, s.Streams, 16)
	c.Size = cmp.Or(c.Size, s.Size, 256)
	c.Batch = cmp.Or(c.Batch, s.Batch, 1)
	c.Readers = cmp.Or(c.Readers, s.Readers, 100)
	c.Rate = cmp.Or(c.Rate, s.Rate, 100)
	c.Mode = cmp.Or(c.Mode, ModeSSE)
	c.Megabytes = cmp.Or(c.Megabytes, 64)
	return c
}

// target is the address of a node.
type target struct {
	tls      bool
	host     string // for the Host header
	addr     string // host:port to connect to
	basePath string // of all streams
}

func parseTarget(text string) (t target, err error) {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return t, fmt.Errorf("invalid base URL %q; use a URL such as http://127.0.0.1:4437/v1/stream", text)
	}
	t = target{tls: u.Scheme == "https", host: u.Host, addr: u.Host, basePath: strings.TrimSuffix(u.EscapedPath(), "/")}
	if u.Port() == "" {
		port := "80"
		if t.tls {
			port = "443"
		}
		t.addr = u.Hostname() + ":" + port
	}
	return t, nil
}
