package settings

import (
	"strings"
	"testing"

	"mainstem/test/harness"
)

// rejected is a list of arguments with the errors that they must cause.
type rejected struct {
	args []string
	want []string
}

// checkRejected runs `serve` with a data directory and each list of arguments.
func checkRejected(t *testing.T, cases map[string]rejected) {
	t.Helper()
	harness.InDirWith(t, nil)
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			_, err := loadServe(t, c.args, nil)
			wantError(t, err, c.want...)
		})
	}
}

func checkAccepted(t *testing.T, args ...string) {
	t.Helper()
	if _, err := loadServe(t, args, nil); err != nil {
		t.Errorf("%q: %v", args, err)
	}
}

func TestSettingsAreCheckedTogether(t *testing.T) {
	harness.InDirWith(t, nil)
	for name, c := range map[string]struct {
		args []string
		want string // "" if the settings are valid
	}{
		"no data directory":    {[]string{}, "[validate_config] storage.data_dir (--data-dir)"},
		"defaults":             {[]string{"--data-dir=d"}, ""},
		"node ID with a slash": {[]string{"--data-dir=d", "--node-id=a/b"}, "[validate_config] cluster.node_id (--node-id)"},
		"long node ID":         {[]string{"--data-dir=d", "--node-id=" + strings.Repeat("x", 65)}, "(--node-id)"},
		"all interfaces": {[]string{"--data-dir=d", "--peer-addr=0.0.0.0:4438"},
			"[validate_config] cluster.advertise_host (--advertise-host)"},
		"no host":                  {[]string{"--data-dir=d", "--peer-addr=:4438"}, "(--advertise-host)"},
		"advertised host":          {[]string{"--data-dir=d", "--peer-addr=0.0.0.0:4438", "--advertise-host=me"}, ""},
		"all IPv6 interfaces":      {[]string{"--data-dir=d", "--peer-addr=[::]:4438"}, "(--advertise-host)"},
		"peer port = client port":  {[]string{"--data-dir=d", "--peer-addr=127.0.0.1:4437"}, "(--peer-addr)"},
		"gossip port = peer port":  {[]string{"--data-dir=d", "--gossip-addr=127.0.0.1:4438"}, "(--gossip-addr)"},
		"same port, other address": {[]string{"--data-dir=d", "--addr=127.0.0.2:4438"}, ""},
		"random ports": {[]string{"--data-dir=d", "--addr=127.0.0.1:0", "--peer-addr=127.0.0.1:0",
			"--gossip-addr=127.0.0.1:0"}, ""},
		"election < heartbeat":  {[]string{"--data-dir=d", "--raft-election-timeout=10ms"}, "(--raft-election-timeout)"},
		"long batch gap":        {[]string{"--data-dir=d", "--raft-batch-gap=7s"}, "(--raft-batch-gap)"},
		"lease > heartbeat":     {[]string{"--data-dir=d", "--raft-leader-lease-timeout=1s"}, "(--raft-leader-lease-timeout)"},
		"soft < hard watermark": {[]string{"--data-dir=d", "--disk-soft-free=1GiB", "--disk-hard-free=2GiB"}, "(--disk-soft-free)"},
		"soft < hard percentage": {[]string{"--data-dir=d", "--disk-soft-free=2%", "--disk-hard-free=5%"},
			"[validate_config] storage.disk_soft_free (--disk-soft-free): 2% is less than storage.disk_hard_free, 5%"},
		"relative base path":     {[]string{"--data-dir=d", "--stream-base-path=v1"}, "(--stream-base-path)"},
		"base path with a query": {[]string{"--data-dir=d", "--stream-base-path=/v1?x"}, "(--stream-base-path)"},
		"base path of the admin API": {[]string{"--data-dir=d", "--stream-base-path=/v1/cluster"},
			"[validate_config] http.stream_base_path (--stream-base-path)"},
		"body too large for Raft": {[]string{"--data-dir=d", "--max-body-bytes=33MiB"},
			"[load_config] limits.max_body_bytes (--max-body-bytes)"},
		"memory with other nodes": {[]string{"--storage-mode=memory", "--join=a:1"},
			"[validate_config] storage.mode (--storage-mode): " +
				"memory supports only a single node; remove this setting or cluster.join (--join)"},
		"memory for three nodes": {[]string{"--storage-mode=memory", "--bootstrap-expect=3"}, "[validate_config] storage.mode " +
			"(--storage-mode): memory supports only a single node; remove this setting or cluster.bootstrap_expect (--bootstrap-expect)"},
		"memory":                       {[]string{"--storage-mode=memory"}, ""},
		"memory with a data directory": {[]string{"--storage-mode=memory", "--data-dir=d"}, ""},
		"port out of range": {[]string{"--data-dir=d", "--addr=127.0.0.1:70000"},
			"[load_config] server.bind_address (--addr)"},
		"no nodes expected": {[]string{"--data-dir=d", "--bootstrap-expect=0"},
			"[load_config] cluster.bootstrap_expect (--bootstrap-expect)"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := load(t, Serve, append(c.args, "--allow-anonymous"), nil)
			if c.want != "" {
				wantError(t, err, c.want)
			} else if err != nil {
				t.Fatal(err)
			}
		})
	}
}

func TestNodesNeedAJoinToken(t *testing.T) {
	files := []string{"--peer-tls-cert=c", "--peer-tls-key=k", "--peer-tls-ca=a"}
	const needsToken = "[validate_config] cluster.tls.mode (--peer-tls): TLS between nodes needs a join token; " +
		"run `mainstem cluster new-token"
	cases := map[string]rejected{
		"required TLS":   {append(files, "--peer-tls=required"), []string{needsToken}},
		"permissive TLS": {append(files, "--peer-tls=permissive"), []string{needsToken}},
		"other machines": {[]string{"--join=127.0.0.1:4439,10.0.0.2:4439,10.0.0.3:4439"},
			[]string{"[validate_config] cluster.join (--join): 10.0.0.2:4439 is not a loopback address, " +
				"and nodes on different machines have to authenticate each other; run `mainstem cluster new-token"}},
	}
	checkRejected(t, cases)
	for _, c := range cases {
		checkAccepted(t, append(c.args, "--join-token-file=t")...)
	}
}

func TestNodesWithoutAJoinTokenListenOnLoopback(t *testing.T) {
	harness.InDirWith(t, nil)
	for name, c := range map[string]struct {
		args []string
		want string // for --peer-addr=0.0.0.0:1
	}{
		"without a join token": {nil, "127.0.0.1:1"},
		"with a join token":    {[]string{"--join-token-file=t"}, "0.0.0.0:1"},
	} {
		t.Run(name, func(t *testing.T) {
			l, err := loadServe(t, append(c.args, "--peer-addr=0.0.0.0:1", "--advertise-host=n1"), nil)
			if err != nil {
				t.Fatal(err)
			}
			if got := l.Peers.Bind(l.Peers.Addr); got != c.want {
				t.Errorf("the node listens at %s, want %s", got, c.want)
			}
		})
	}
}

func TestPeerTLSIsChecked(t *testing.T) {
	checkRejected(t, map[string]rejected{
		"required without files": {[]string{"--peer-tls=required"}, []string{
			"[validate_config] cluster.tls.cert_path (--peer-tls-cert): cluster.tls.mode required needs this file",
			"[validate_config] cluster.tls.key_path (--peer-tls-key): cluster.tls.mode required needs this file",
			"[validate_config] cluster.tls.ca_path (--peer-tls-ca): cluster.tls.mode required needs this file"}},
		"permissive without an authority": {[]string{"--peer-tls=permissive", "--peer-tls-cert=c", "--peer-tls-key=k"},
			[]string{"cluster.tls.ca_path (--peer-tls-ca): cluster.tls.mode permissive needs this file"}},
		"files without TLS": {[]string{"--peer-tls-cert=c"},
			[]string{"cluster.tls.cert_path (--peer-tls-cert): cluster.tls.mode is off; set it to permissive or required"}},
		"unknown mode": {[]string{"--peer-tls=on"},
			[]string{`[load_config] cluster.tls.mode (--peer-tls): "on" is not one of off, permissive, required`}},
	})
}

func TestProxiesAreChecked(t *testing.T) {
	enabled := []string{"--proxy=true", "--proxy-headers=forwarded", "--trusted-proxies=10.0.0.1"}
	checkRejected(t, map[string]rejected{
		"settings without proxies": {
			[]string{"--trusted-proxies=10.0.0.1", "--proxy-headers=forwarded", "--proxy-identity=header", "--proxy-identity-header=X-Id"},
			[]string{"proxy.trusted_proxies", "proxy.forwarded_headers", "proxy.identity.mode", "proxy.identity.header_name"}},
		"proxies without settings": {[]string{"--proxy=true"}, []string{
			"proxy.forwarded_headers (--proxy-headers): proxy.enabled needs",
			"proxy.trusted_proxies (--trusted-proxies): proxy.enabled needs"}},
		"identity without mTLS": {append(enabled, "--proxy-identity=header"),
			[]string{"needs transport.mode mtls", "proxy.identity.mode header needs the name"}},
		"header without identity": {append(enabled, "--proxy-identity-header=X-Id"), []string{"proxy.identity.mode is none"}},
	})
	checkAccepted(t, "--proxy=true", "--proxy-headers=x-forwarded", "--trusted-proxies=10.0.0.0/8,::1")
}

func TestClientTLSIsChecked(t *testing.T) {
	tls := []string{"--transport-mode=tls", "--tls-cert=c", "--tls-key=k"}
	checkRejected(t, map[string]rejected{
		"tls without files": {[]string{"--transport-mode=tls"},
			[]string{"[validate_config] transport.tls.cert_path (--tls-cert)", "[validate_config] transport.tls.key_path (--tls-key)"}},
		"mtls without authorities": {[]string{"--transport-mode=mtls", "--tls-cert=c", "--tls-key=k"},
			[]string{"transport.tls.client_ca_path (--tls-client-ca): transport.mode mtls needs"}},
		"tls with authorities": {append(tls, "--tls-client-ca=a"),
			[]string{"transport.tls.client_ca_path (--tls-client-ca): transport.mode tls does not use client certificates"}},
		"http with files": {[]string{"--tls-cert=c", "--tls-alpn=h2"}, []string{
			"transport.tls.cert_path (--tls-cert): transport.mode is http",
			"transport.tls.alpn_protocols (--tls-alpn): transport.mode is http"}},
		"http2 without TLS": {[]string{"--http-versions=http2"}, []string{"http2 needs transport.mode tls or mtls"}},
		"h2c with TLS":      {append(tls, "--http-versions=h2c"), []string{"h2c needs transport.mode http"}},
		"minimum above maximum": {[]string{"--tls-min-version=1.3", "--tls-max-version=1.2"},
			[]string{"1.3 is higher than transport.tls.max_version, 1.2"}},
		"ALPN with an unsupported protocol": {append(tls, "--tls-alpn=h2,http/1.1"),
			[]string{"h2 is offered, but transport.http.versions does not contain http2"}},
		"ALPN without a supported protocol": {append(tls, "--http-versions=http1,http2", "--tls-alpn=http/1.1"),
			[]string{"h2 is not offered, but transport.http.versions contains http2"}},
		"unknown version": {[]string{"--http-versions=http3"},
			[]string{`[load_config] transport.http.versions (--http-versions): "http3" is not one of`}},
		"no version": {[]string{"--http-versions="}, []string{"transport.http.versions (--http-versions): the list is empty"}},
	})
}
