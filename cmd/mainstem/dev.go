package main

import (
	"context"
	"fmt"
	"net"

	"mainstem/cmd/mainstem/cli"
	"mainstem/internal/logqueue"
	"mainstem/node/server"
	"mainstem/node/settings"
)

// runDev runs a node without configuration, and prints how to use it.
func runDev(ctx context.Context, cfg settings.Loaded, in cli.Invocation) error {
	out := logqueue.New(in.Stdout)
	defer out.Flush()
	data := cfg.Storage.DataDir
	switch {
	case cfg.Storage.InMemory():
		data = "in memory, deleted at exit"
	case cfg.Storage.Temporary:
		data = "in a temporary directory, deleted at exit"
	}
	origins := &refusedOrigins{out: out, permitted: cfg.HTTP.CORSOrigins}
	return server.Run(ctx, server.Config{Settings: cfg, Version: buildVersion(), LogTo: in.Stderr, Reloads: in.Reloads,
		RefusedOrigin: origins.print,
		Ready: func(addr net.Addr, adminToken string) {
			fmt.Fprint(out, greeting(cfg.TLS.Scheme()+"://"+dialable(addr), cfg.Config, data, adminToken))
		}})
}

// dialable returns the address at which a program on this machine can reach a listener.
func dialable(addr net.Addr) string {
	host, port, err := net.SplitHostPort(addr.String())
	if err != nil {
		return addr.String()
	}
	if !settings.Dialable(host) { // it listens on all addresses
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, port)
}

func greeting(origin string, cfg settings.Config, data, adminToken string) string {
	console := ""
	if cfg.Server.Console {
		console = "See your streams in the browser: " + origin + "/ui/\n\n"
	}
	credential := ""
	if cfg.Auth.UsesAPIKeys() {
		credential = "The node requires an API key, so add -H \"Authorization: Bearer KEY\" to these commands.\n\n"
	}
	return fmt.Sprintf(`Mainstem %s is running. Data: %s. Press Ctrl-C to stop.

  %s

Create a stream, append to it, and read it (add &live=sse to follow it):

  curl -i -X PUT -H 'Content-Type: application/json' %[3]s/hello
  curl -i -X POST -H 'Content-Type: application/json' -d '{"text":"hello"}' %[3]s/hello
  curl -i '%[3]s/hello?offset=-1'

%[6]s%[5]sAdmin token, for administrative requests: %[4]s

`, buildVersion(), data, origin+cfg.HTTP.BasePath, adminToken, console, credential)
}
