package settings

import (
	"strings"
	"testing"

	"mainstem/test/harness"
)

func TestSettingsWithoutTheirEffectGetOneWarning(t *testing.T) {
	harness.InDirWith(t, map[string]string{
		"defaults.toml": "tier.local_bytes = \"10GiB\"\nauth.jwt.leeway = \"30s\"\n",
		"quota.toml":    "[[streams.quotas]]\nfolders = \"users/*/\"\nmax_bytes = \"2GiB\"\nmax_streams = 10\n",
		"path.toml":     "[[streams.quotas]]\nfolders = \"v1/stream/users/*/\"\nmax_streams = 10\n",
	})
	// Each key has flags and variables. Its value is a part of the only note, or "" if there is none.
	for given, want := range map[string]string{
		"":                                    "",
		"--config=defaults.toml":              "",
		"DS_TIER__URL= DS_TIER__LOCAL_BYTES=": "",

		"DS_HTTP__CORS_ORIGINS=":      "http.cors_origins",
		"DS_LIMITS__MAX_TOTAL_BYTES=": "limits.max_total_bytes",
		"DS_PROFILE=":                 "DS_PROFILE is empty",

		"--auth-jwt-issuer=i":                 "auth.jwt.issuer (--auth-jwt-issuer): the setting has no effect without keys",
		"--auth-jwt-issuer=i --auth-jwks=k":   "",
		"--auth-forward-user-header=User":     "set auth.forward.url",
		"--allow-anonymous":                   "",
		"--max-user-requests=5 --auth-keys=k": "without signed-in users",
		"--max-user-requests=5 --auth-jwks=k": "",
		"--tls-min-version=1.3":               "without TLS",
		"--tier-local-bytes=1GiB":             "set tier.url",
		"DS_OBSERVABILITY__OTLP_HEADERS=a=b":  "set observability.otlp_endpoint",
		"--storage-mode=memory":               "storage.data_dir (--data-dir): the setting has no effect",

		"--max-stream-bytes=2GiB":                        "",
		"--max-stream-bytes=2GiB --max-total-bytes=1GiB": "one stream can fill the store",
		"--max-streams=10":                               "",
		"--max-streams=10 --max-stream-forks=11":         "limits.max_stream_forks",
		"--max-folder-readers=11 --max-live-readers=10":  "limits.max_folder_readers",
		"--max-live-readers=11 --max-connections=10":     "", // Readers can share a connection.
		"--max-outgoing-bytes=8MiB":                      "no client can read the largest append",
		"--tier-url=s3://bucket --max-total-bytes=1GiB":  "receives no data",
		"--sse-keep-alive=2m":                            "before its first comment",
		"--drain-spread=1m":                              "server.drain_spread",
		"--config=quota.toml":                            "",
		"--config=quota.toml --max-total-bytes=1GiB":     "one folder can fill the store",
		"--config=quota.toml --max-streams=9":            "one folder can fill the store",
		"--config=path.toml":                             "quota 1 (\"v1/stream/users/*/\") may never apply",

		"--join-token-file=t --join=127.0.0.1:1":                                       "",
		"--join-token-file=t --peer-addr=10.0.0.1:4438":                                "cluster.gossip_address",
		"--join-token-file=t --gossip-addr=10.0.0.1:4439 --join=10.0.0.2:4439":         "cluster.peer_address",
		"--join-token-file=t --peer-addr=:4438 --gossip-addr=:4439 --advertise-host=a": "",
	} {
		var args, environ []string
		for word := range strings.FieldsSeq(given) {
			if strings.HasPrefix(word, "--") {
				args = append(args, word)
			} else {
				environ = append(environ, word)
			}
		}
		l, err := loadServe(t, args, environ)
		if err != nil || len(l.Notes) != min(len(want), 1) || !strings.Contains(strings.Join(l.Notes, ""), want) {
			t.Errorf("%s: got %q, %v; want %q", given, l.Notes, err, want)
		}
	}
}
