package exposure_test

import (
	"slices"
	"testing"

	"mainstem/cluster/doctor/exposure"
)

// restricted returns the settings of a node that leaves nothing open to the network.
func restricted() map[string]string {
	return map[string]string{
		"server.bind_address": "10.0.0.1:4437", "transport.mode": "tls", "server.admin_address": "127.0.0.1:4440",
		"auth.api_keys_path": "keys.toml", "http.cors_origins": "*",
		"cluster.peer_address": "10.0.0.1:4438", "cluster.tls.mode": "required",
		"cluster.gossip_address": "10.0.0.1:4439", "cluster.join_token_file": "join-token",
		"webhooks.allow_insecure": "false", "storage.mode": "file-durable",
	}
}

func TestChecksFindWhatIsOpen(t *testing.T) {
	for name, c := range map[string]struct {
		change  map[string]string
		warn    []string
		notices []string
	}{
		"restricted":     {},
		"no credentials": {map[string]string{"auth.api_keys_path": ""}, []string{"access control", "web pages"}, nil},
		"named origins": {map[string]string{"auth.api_keys_path": "", "http.cors_origins": "https://a.example"},
			[]string{"access control"}, nil},
		"certificates": {map[string]string{"auth.api_keys_path": "", "transport.mode": "mtls"}, nil,
			[]string{"web pages"}},
		"on loopback": {map[string]string{"auth.api_keys_path": "", "transport.mode": "http",
			"server.bind_address": "127.0.0.1:1"}, []string{"web pages"}, []string{"access control"}},
		"on IPv6 loopback": {map[string]string{"transport.mode": "http", "server.bind_address": "[::1]:1"}, nil, nil},
		"plain HTTP":       {map[string]string{"transport.mode": "http"}, []string{"client encryption"}, nil},
		"all addresses": {map[string]string{"transport.mode": "http", "server.bind_address": ":4437"},
			[]string{"client encryption"}, nil},
		"a cookie": {map[string]string{"auth.jwt.jwks_url": "https://a.example",
			"auth.jwt.cookie": "session", "auth.jwt.audience": "streams"}, nil, nil},
		"a service": {map[string]string{"auth.forward.url": "https://a.example"}, nil, []string{"web pages"}},
		"admin port": {map[string]string{"server.admin_address": "0.0.0.0:4440"}, nil,
			[]string{"admin port", "open endpoints"}},
		"no admin port":     {map[string]string{"server.admin_address": ""}, nil, []string{"open endpoints"}},
		"only certificates": {map[string]string{"server.admin_address": "", "transport.mode": "mtls"}, nil, nil},
		"local operators":   {map[string]string{"server.admin_address": "localhost:4440"}, nil, nil},
		"webhooks":          {map[string]string{"webhooks.allow_insecure": "true"}, []string{"webhook targets"}, nil},
		"receivers":         {map[string]string{"webhooks.allow": "a:80,10.42.0.0/16,fd12::/48"}, nil, nil},
		"large IPv4":        {map[string]string{"webhooks.allow": "a, 10.0.0.0/15"}, []string{"webhook targets"}, nil},
		"large IPv6":        {map[string]string{"webhooks.allow": "fd12::/47"}, []string{"webhook targets"}, nil},
		"proxies": {map[string]string{"proxy.trusted_proxies": "10.0.0.1, 0.0.0.0/0"},
			[]string{"trusted proxies"}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			settings := restricted()
			for key, value := range c.change {
				settings[key] = value
			}
			var warn, notices []string
			for _, check := range exposure.Checks() {
				message, level := check.Run(settings)
				if (message == "") != (level == exposure.None) || check.OK == "" || check.Risk == "" || check.Fix == "" {
					t.Fatalf("%s: incomplete: %+v, %q, %d", check.Name, check, message, level)
				}
				switch level {
				case exposure.Warning:
					warn = append(warn, check.Name)
				case exposure.Notice:
					notices = append(notices, check.Name)
				}
			}
			if !slices.Equal(warn, c.warn) || !slices.Equal(notices, c.notices) {
				t.Fatalf("got warnings %q and notices %q, want %q and %q", warn, notices, c.warn, c.notices)
			}
		})
	}
}
