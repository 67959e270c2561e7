package settings

import (
	"mainstem/auth"
	"mainstem/httpapi"
	"mainstem/httpapi/forwarded"
	"mainstem/internal/bytesize"
	"mainstem/stream"
)

const (
	// BodyBytesMax is the highest limit of the body of a request. The Raft log rejects entries of
	// 64 MiB, and an entry can also contain other appends.
	BodyBytesMax = 32 << 20
	// streamBytesMax is the highest limit of the size of streams.
	streamBytesMax = 1 << 60
)

func httpSettings(c *Config) []setting {
	return []setting{
		{key: "http.stream_base_path", flag: "stream-base-path", def: "/v1/stream",
			value: text(&c.HTTP.BasePath),
			usage: "Path below which the node serves streams."},
		{key: "http.stream_aliases", flag: "stream-aliases", def: "/streams,/v1/streams",
			value: streamAliases(&c.HTTP.Aliases),
			usage: "Further paths that serve the same streams, separated by commas. `none` or an empty list disables " +
				"them. Up to 16 aliases of 256 bytes must overlap neither each other nor the endpoints for operators. " +
				"An alias that overlaps http.stream_base_path is ignored."},
		{key: originsKey, flag: "cors-origins", example: "https://app.example,https://*.app.example",
			value: origins(&c.HTTP.CORSOrigins),
			usage: "Origins whose web pages may send requests, separated by commas. `https://*.example.com` stands for " +
				"all hosts below a domain, `localhost` for all pages on the visitor's own machine, and `*` for all pages. " +
				"The last two permit no cookies. An empty list permits only the node's own origin. Default: `*` if " +
				"clients need a token or an authorisation service decides, and otherwise `localhost`."},
		{key: "http.allowed_hosts", flag: "allowed-hosts", example: "streams.example",
			value: list(&c.Server.AllowedHosts, "HOST", auth.ParseHost),
			usage: "Further host names that a node without authentication and TLS accepts: `NAME`, `*.DOMAIN` or " +
				"`*`. IP addresses, private names and the host of server.public_url need no entry."},
		{key: "http.state_offsets", flag: "state-offsets", def: "false",
			value: boolean(&c.HTTP.StateOffsets),
			usage: "Adds the end offset of the append to each event of the State Protocol in responses to reads, as " +
				"headers.offset."},
		{key: "http.disable_compression", flag: "disable-compression", def: "false",
			value: boolean(&c.HTTP.DisableCompression),
			usage: "Ignores Accept-Encoding, so that reads are never compressed. This saves CPU time if all clients " +
				"are in a fast network."},
		{key: "console.enabled", flag: "console", def: "true",
			value: boolean(&c.Server.Console),
			usage: "Serves the web console at /ui/, and the manual at /docs/ and /llms.txt."},
	}
}

// streamAliases accepts paths, or the word none, because an empty environment variable has no effect.
func streamAliases(field *[]string) value {
	var paths []string
	v := list(&paths, "PATH", asIs)
	parse := v.set
	v.set = func(s string) error {
		if s == "none" {
			s = ""
		}
		if err := parse(s); err != nil {
			return err
		}
		if err := (httpapi.Config{Aliases: paths}).Validate(); err != nil {
			return err
		}
		*field = append([]string{}, paths...) // nil would select the defaults.
		return nil
	}
	return v
}

func connectionSettings(c *Config) []setting {
	return []setting{
		{key: longPollKey, flag: "long-poll-timeout", def: "30s",
			value: duration(&c.HTTP.LongPollTimeout),
			usage: "Time after which a long-poll without new data ends with status 204."},
		{key: sseReconnectKey, flag: "sse-reconnect-interval", def: "60s",
			value: duration(&c.HTTP.SSEReconnectInterval),
			usage: "Time after which the node ends an SSE connection, so that the client connects again, possibly to " +
				"another node."},
		{key: "transport.connection.sse_keep_alive", flag: "sse-keep-alive", def: "15s",
			value: duration(&c.HTTP.SSEKeepAlive),
			usage: "Time without data after which the node sends a comment on an SSE connection. It must be shorter " +
				"than the idle timeout of proxies between the client and the node."},
		{key: "transport.connection.slow_reader_timeout", flag: "slow-reader-timeout", def: "30s",
			value: duration(&c.HTTP.SlowReaderTimeout),
			usage: "Time for which a client may receive nothing of a response. Then the node disconnects the " +
				"client. A response has no limit for its total time."},
		{key: "transport.connection.no_leader_grace", flag: "no-leader-grace", def: "2s",
			value: duration(&c.HTTP.NoLeaderGrace),
			usage: "Time for which a read waits for a leader. Then the node returns the data of its replica with the " +
				"header Stream-Staleness, or status 503."},
	}
}

func tlsSettings(c *Config) []setting {
	return []setting{
		{key: "transport.mode", flag: "transport-mode", def: ModeHTTP, exampleFile: tlsExample,
			value: choice(&c.TLS.Mode, ModeHTTP, ModeTLS, ModeMTLS),
			usage: "How clients connect: http, tls, or mtls, which requires client certificates."},
		{key: "transport.http.versions", flag: "http-versions", def: HTTP1, example: "http1,h2c",
			value: choices(&c.TLS.versions, HTTP1, HTTP2, H2C),
			usage: "HTTP versions that the node supports. http2 requires transport.mode tls or mtls. h2c is HTTP/2 " +
				"without TLS, for connections from a proxy, and requires transport.mode http."},
		{key: tlsCertKey, flag: "tls-cert", exampleFile: tlsExample,
			value: text(&c.TLS.CertPath),
			usage: "PEM file with the certificate for client connections, followed by its chain. The node reads the " +
				"file again when it changes."},
		{key: tlsKeyKey, flag: "tls-key", exampleFile: tlsExample,
			value: text(&c.TLS.KeyPath),
			usage: "PEM file with the private key of the certificate in transport.tls.cert_path."},
		{key: "transport.tls.client_ca_path", flag: "tls-client-ca", exampleFile: mutualTLSExample,
			value: text(&c.TLS.ClientCAPath),
			usage: "PEM file with the certificate authorities of clients. transport.mode mtls requires it, and tls " +
				"rejects it."},
		{key: "transport.tls.min_version", flag: "tls-min-version", def: "1.2",
			example: "1.3", exampleFile: tlsExample,
			value: choice(&c.TLS.MinVersion, "1.2", "1.3"),
			usage: "Lowest TLS version that clients can use."},
		{key: "transport.tls.max_version", flag: "tls-max-version", def: "1.3",
			value: choice(&c.TLS.MaxVersion, "1.2", "1.3"),
			usage: "Highest TLS version that clients can use."},
		{key: "transport.tls.alpn_protocols", flag: "tls-alpn",
			example: alpnHTTP1, exampleFile: tlsExample,
			value: choices(&c.TLS.ALPN, alpnHTTP2, alpnHTTP1),
			usage: "Protocols that the node offers with ALPN. They must match transport.http.versions, which " +
				"determines the default."},
	}
}

func proxySettings(c *Config) []setting {
	return []setting{
		{key: "proxy.enabled", flag: "proxy", def: "false", exampleFile: proxyExample,
			value: boolean(&c.Proxy.enabled),
			usage: "Accepts the address, the scheme and the host of a client from the headers of trusted proxies."},
		{key: "proxy.forwarded_headers", flag: "proxy-headers", def: string(forwarded.None), exampleFile: proxyExample,
			value: choice(&c.Proxy.Format, forwarded.None, forwarded.XForwarded, forwarded.RFC7239),
			usage: "Headers that the node accepts from trusted proxies: X-Forwarded-For, -Proto and -Host, or " +
				"Forwarded (RFC 7239). The node removes all other such headers."},
		{key: "proxy.trusted_proxies", flag: "trusted-proxies", exampleFile: proxyExample,
			value: prefixes(&c.Proxy.Trusted),
			usage: "IP addresses and ranges of trusted proxies. The address of the client is the right-most address " +
				"that is not in this list."},
		{key: "proxy.identity.mode", flag: "proxy-identity", def: identityNone, exampleFile: identityExample,
			value: choice(&c.Proxy.identity, identityNone, identityHeader),
			usage: "Whether trusted proxies name the authenticated client in a header, which the authorisation service " +
				"then receives. header requires transport.mode mtls."},
		{key: "proxy.identity.header_name", flag: "proxy-identity-header", exampleFile: identityExample,
			value: headerName(&c.Proxy.IdentityHeader),
			usage: "Header in which trusted proxies name the authenticated client. The node removes it from all other " +
				"requests."},
	}
}

func authSettings(c *Config) []setting {
	return []setting{
		{key: "auth.allow_anonymous", flag: "allow-anonymous", def: "false",
			value: boolean(&c.Auth.AllowAnonymous),
			usage: "Lets a node start without a credential although it is not [local](security.md#anonymous-access). " +
				"Every client that can connect can then read, change and delete all streams."},
		{key: "auth.api_key", secret: true,
			value: apiKey(&c.Auth.APIKeys.Key),
			usage: "One API key with all rights on all streams, but without administrative rights: a random text of at " +
				"least 32 ASCII characters without spaces. There is no flag, because other users can read the command " +
				"line of a process."},
		{key: "auth.api_keys_path", flag: "auth-keys", example: "/etc/mainstem/keys.toml",
			value: text(&c.Auth.APIKeys.Path),
			usage: "TOML file with API keys. `mainstem auth new-key` creates them. The node reads the file again when " +
				"it changes."},
		{key: signedURLSecretKey, secret: true,
			value: secretText(&c.Auth.SignedURLSecret),
			usage: "Secret with which a Rails application signs the tokens in its URLs, with at least 16 bytes. " +
				"Write a binary key as `hex:…` or `base64:…`. " +
				"There is no flag, because other users can read the command line of a process."},
		{key: "auth.signed_url.secret_path", flag: "auth-signed-url-secrets", example: "/etc/mainstem/url-secrets",
			value: text(&c.Auth.SignedURLSecretPath),
			usage: "File with secrets for signed URLs, one per line: text, `hex:…` or `base64:…`. The node " +
				"accepts all of them. It reads the file only at its start."},
		{key: "auth.jwt.key_path", flag: "auth-jwt-key", example: "/etc/mainstem/jwt.pem",
			value: text(&c.Auth.JWTs.KeyPath),
			usage: "PEM file with the public keys or certificates that verify JWTs, or with shared secrets in blocks " +
				"of type SECRET. The node reads the file again when it changes."},
		{key: "auth.jwt.jwks_path", flag: "auth-jwks", example: "/etc/mainstem/jwks.json",
			value: text(&c.Auth.JWTs.JWKSPath),
			usage: "JWKS file with the keys that verify JWTs. The node reads the file again when it changes."},
		{key: "auth.jwt.jwks_url", flag: "auth-jwks-url", exampleFile: jwksExample,
			value: webURL(&c.Auth.JWTs.JWKSURL),
			usage: "URL of a JWKS with the keys that verify JWTs. The node fetches it every 5 minutes, and for an " +
				"unknown key ID. If fetches fail, the keys stay valid until one hour after the last successful " +
				"fetch. The URL needs https or a loopback host, and auth.jwt.issuer and auth.jwt.audience must be set."},
		{key: "auth.jwt.issuer", flag: "auth-jwt-issuer", exampleFile: jwksExample,
			value: text(&c.Auth.JWTs.Issuer),
			usage: "Required value of the claim iss. With key files only, it is optional."},
		{key: "auth.jwt.audience", flag: "auth-jwt-audience", exampleFile: jwksExample,
			value: text(&c.Auth.JWTs.Audience),
			usage: "Value that the claim aud must contain. `none` accepts only tokens without this claim. With key files " +
				"only, it is optional."},
		{key: "auth.jwt.leeway", flag: "auth-jwt-leeway", def: "30s",
			value: durationOrZero(&c.Auth.JWTs.Leeway),
			usage: "Time for which a JWT is still valid after its claim exp, and already valid before nbf and iat. It " +
				"covers the difference between the clocks of the issuer and of the node."},
		{key: "auth.jwt.algorithms", flag: "auth-jwt-algorithms", def: "ES256,EdDSA,RS256",
			value: choices(&c.Auth.JWTs.Algorithms, "ES256", "ES384", "ES512", "EdDSA", "RS256", "RS384", "RS512",
				"PS256", "PS384", "PS512", "HS256"),
			usage: "Signature algorithms that the node accepts for JWTs."},
		{key: "auth.jwt.grants", exampleFile: grantsExample,
			value: grants(&c.Auth.JWTs.Grants),
			usage: "Permissions for each valid JWT without the claims server, stream and streams, such as the token of " +
				"a login provider. A token gets the permissions of all tables."},
		{key: "auth.jwt.backend_subjects", flag: "auth-jwt-backend-subjects",
			example: "billing,worker", exampleFile: jwksExample,
			value: list(&c.Auth.JWTs.BackendSubjects, "subject", oneLine),
			usage: "Values of the claim sub that belong to backends. The limits that you set for " +
				"[signed-in users](limits.md#signed-in-users) do not apply to them, and they can " +
				"[lift blocks](http-api.md#lift-a-block). The node recognises the usual tokens of service accounts without this setting."},
		{key: "auth.jwt.cookie", flag: "auth-jwt-cookie",
			example: "session", exampleFile: jwksExample,
			value: text(&c.Auth.JWTs.Cookie),
			usage: "Name of a cookie that can contain a JWT. The node uses it if a request has no other credentials. " +
				"Only web pages of the server's own origin and of those listed in http.cors_origins can write with it."},
	}
}

func forwardAuthSettings(c *Config) []setting {
	return []setting{
		{key: "auth.forward.url", flag: "auth-forward", exampleFile: forwardExample,
			value: webURL(&c.Auth.Forward.URL),
			usage: "URL of an authorisation service that decides about each request, like forward_auth of Caddy."},
		{key: "auth.forward.copy_headers", flag: "auth-forward-copy-headers",
			example: "X-User-Id", exampleFile: forwardExample,
			value: headerNames(&c.Auth.Forward.CopyHeaders),
			usage: "Headers that the node copies from a positive response of the authorisation service into the " +
				"request. They replace the headers of the client."},
		{key: "auth.forward.admin_header", flag: "auth-forward-admin-header",
			example: "X-Admin", exampleFile: forwardExample,
			value: headerName(&c.Auth.Forward.AdminHeader),
			usage: "Header with which the authorisation service grants administrator rights: its response must contain " +
				"the header with the value true. Without this setting, no client gets these rights from the " +
				"service."},
		{key: "auth.forward.user_header", flag: "auth-forward-user-header",
			example: "X-User-Id", exampleFile: forwardExample,
			value: headerName(&c.Auth.Forward.UserHeader),
			usage: "Header in which the authorisation service names the user of a request. Each user is then a " +
				"client with own shares and rates. Without it, clients count by their address."},
		{key: "auth.forward.timeout", flag: "auth-forward-timeout", def: "5s",
			value: duration(&c.Auth.Forward.Timeout),
			usage: "Maximum time for a response of the authorisation service. Then the node rejects the request of the " +
				"client."},
		{key: "auth.forward.max_concurrent", flag: "auth-forward-max-concurrent", def: "64",
			value: count(&c.Auth.Forward.Concurrency, 1, 100_000),
			usage: "Maximum number of concurrent requests to the authorisation service. Further requests wait, at most " +
				"for auth.forward.timeout."},
		{key: "auth.forward.cache_ttl", flag: "auth-forward-cache-ttl",
			example: "10s", exampleFile: forwardExample,
			value: duration(&c.Auth.Forward.CacheTTL),
			usage: "Time for which a positive response of the authorisation service also applies to requests that " +
				"differ only in their offset. By default, the node does not cache responses."},
	}
}

func sizeLimitSettings(c *Config) []setting {
	return []setting{
		{key: "limits.max_body_bytes", flag: "max-body-bytes", def: bytesize.Format(usualBodyBytes),
			value: size(&c.HTTP.BodyBytesMax, 1, BodyBytesMax),
			usage: "Maximum size of the body of a request. Larger requests get status 413."},
		{key: "limits.max_header_bytes", flag: "max-header-bytes", def: "64KiB",
			value: size(&c.Server.HeaderBytesMax, 1<<10, 1<<20),
			usage: "Maximum size of the request line and the headers together."},
		{key: "limits.chunk_bytes", flag: "chunk-bytes", def: "1MiB",
			value: size(&c.HTTP.ChunkBytes, 1, 64<<20),
			usage: "Maximum amount of data in the response to a catch-up read. A single larger append is returned " +
				"whole."},
		{key: "limits.max_live_readers", flag: "max-live-readers", def: "100000",
			value: count(&c.HTTP.LiveReadersMax, 1, 10_000_000),
			usage: "Maximum number of concurrent long-polls, SSE connections and parts of /v1/reads on this node. Further ones " +
				"get status 429. In a container, the default is at most one for each 48KiB of its memory, unless " +
				"limits.max_connections is set."},
		{key: "limits.max_folder_readers", flag: "max-folder-readers", def: "10000",
			value: count(&c.HTTP.FolderReadersMax, 1, 10_000_000),
			usage: "Maximum number of connections on this node that follow a folder. They also count as live readers. " +
				"Further ones get status 429."},
		{key: "limits.max_stream_name_bytes", flag: "max-stream-name-bytes", def: "1024",
			value: count(&c.HTTP.NameBytesMax, 1, stream.NameBytesMax),
			usage: "Maximum length of the escaped name of a new stream. Longer names get status 414."},
		{key: "limits.max_stream_name_segments", flag: "max-stream-name-segments", def: "0", example: "16",
			value: count(&c.HTTP.NameSegmentsMax, 0, stream.NameBytesMax),
			usage: "Maximum number of segments in the name of a new stream. 0 means no limit."},
		{key: streamBytesKey, flag: "max-stream-bytes", example: "1GiB",
			value: size(&c.Cluster.Limits.StreamBytes, 0, streamBytesMax),
			usage: "Maximum size of one stream, without the data that a fork inherits. Larger appends get status 413. " +
				"0 means no limit. Default: no limit, or 10MiB with storage.mode memory. The setting of the leader " +
				"applies."},
		{key: totalBytesKey, flag: "max-total-bytes", example: "500GiB",
			value: size(&c.Cluster.Limits.TotalBytes, 0, streamBytesMax),
			usage: "Maximum size of the data and the state of all streams and subscriptions, on one replica. Requests " +
				"that add more get status 413. 0 means no limit. Default: no limit, or 100MiB with storage.mode " +
				"memory. The setting of the leader applies."},
		{key: "limits.max_streams", flag: "max-streams", def: "100000000",
			value: count(&c.Cluster.CountLimits.Streams, 0, 2_000_000_000),
			usage: "Maximum number of streams, including deleted streams that are kept for their forks. Further ones " +
				"get status 413. 0 means no limit. The setting of the leader applies."},
		{key: "limits.max_stream_forks", flag: "max-stream-forks", def: "1000000",
			value: count(&c.Cluster.CountLimits.Forks, 0, 2_000_000_000),
			usage: "Maximum number of forks of one stream. Further ones get status 413. 0 means no limit. The setting " +
				"of the leader applies."},
		{key: "limits.max_stream_producers", flag: "max-stream-producers", def: "1000000",
			value: count(&c.Cluster.CountLimits.Producers, 0, 2_000_000_000),
			usage: "Maximum number of producer IDs of one stream. Appends of further ones get status 413. 0 means no " +
				"limit. The setting of the leader applies."},
	}
}

func loadLimitSettings(c *Config) []setting {
	return []setting{
		{key: "limits.max_connections", flag: "max-connections", def: "0", example: "20000",
			value: count(&c.Server.ConnectionsMax, 0, 10_000_000),
			usage: "Maximum number of client connections with a request. Further live reads get status 503, and a " +
				"[reserve](limits.md#connections) serves other requests. 0 means as many as the limit of open files and " +
				"half of the memory allow, with 32KiB and limits.max_header_bytes for each."},
		{key: "limits.max_in_flight_bytes", flag: "max-in-flight-bytes", def: "64MiB",
			value: size(&c.HTTP.InFlightBytesMax, 1<<20, 1<<40),
			usage: "Memory for the bodies of write requests without a response, and 8KiB for each request. A request that " +
				"does not fit into the [share of its client](limits.md#one-rule-for-all-clients) waits. In a container " +
				"with less than 512MiB, the default is a sixth of its memory above 128MiB, but at least 20MiB."},
		{key: "limits.max_forwarded_bytes", flag: "max-forwarded-bytes", def: "128MiB",
			value: size(&c.Cluster.ForwardedBytes, 64<<20, 1<<40),
			usage: "Memory for writes that other nodes forward to this node while it is the leader. Above it, the " +
				"other nodes wait. In a small container, the default is that of limits.max_outgoing_bytes."},
		{key: "limits.max_outgoing_bytes", flag: "max-outgoing-bytes", def: "128MiB",
			value: size(&c.HTTP.OutgoingBytesMax, 1<<20, 1<<40),
			usage: "Memory for response data that clients have not received yet. Data that they share counts " +
				"once. A read that does not fit into the [share of its client](limits.md#one-rule-for-all-clients) " +
				"waits. In a container with less than 512MiB, the default is a quarter of its " +
				"memory, but at least 64MiB."},
		{key: "limits.max_client_requests", flag: "max-client-requests", def: "0", example: "1000",
			value: count(&c.HTTP.ClientRequestsPerSecond, 0, auth.RequestsPerSecondMax),
			usage: "Maximum number of requests per second that one client can send to one node. Further requests get " +
				"status 429. 0 means no limit. A client is an API key, the subject of a JWT, a user whom the " +
				"authorisation service names, or an IP address (for IPv6, its first 64 bits). An API key or a grant can " +
				"have [its own rate](limits.md#rate-limits)."},
		{key: "limits.max_client_bytes", flag: "max-client-bytes", def: "0", example: "10MiB",
			value: size(&c.HTTP.ClientBytesPerSecond, 0, auth.BytesPerSecondMax),
			usage: "Maximum number of bytes per second in the request and response bodies of one client, without SSE " +
				"events. Further requests get status 429. 0 means no limit. An API key or a grant can have its own rate."},
		{key: "limits.max_user_requests", flag: "max-user-requests", def: "0",
			example: "100", exampleFile: jwksExample,
			value: count(&c.HTTP.UserRequestsMax, 0, 100_000_000),
			usage: "Maximum number of live readers of one [signed-in user](limits.md#signed-in-users) on one node, and " +
				"of the other unfinished requests of this user. A tenth of it may follow folders. Further ones get status " +
				"429. With 0, users have only the [limits of all clients](limits.md#one-rule-for-all-clients)."},
		{key: "limits.max_client_subscriptions", flag: "max-client-subscriptions", def: "100",
			value: count(&c.HTTP.ClientSubscriptionsMax, 0, 100_000),
			usage: "Maximum number of subscriptions of one client. Further ones get status 403. 0 means no limit. " +
				"Clients with the scope admin have no limit."},
		{key: "limits.max_stream_subscriptions", flag: "max-stream-subscriptions", def: "1000",
			value: count(&c.HTTP.StreamSubscriptionsMax, 0, 100_000),
			usage: "Maximum number of subscriptions to one stream, or with the same pattern. Further ones get status " +
				"403, except for clients with the scope admin. 0 means no limit."},
	}
}

func webhookSettings(c *Config) []setting {
	return []setting{
		{key: "webhooks.allow", flag: "webhooks-allow", example: "worker.example:8080,10.0.1.0/24",
			value: webhookTargets(&c.Webhooks.Allow),
			usage: "Hosts and networks that webhooks may use with private addresses and with `http://`: up to 256 " +
				"entries of the form `host`, `host:port` or CIDR. The node always rejects link-local and metadata " +
				"addresses. Use the same list on all nodes."},
		{key: "webhooks.allow_insecure", flag: "webhooks-allow-insecure", def: "false",
			value: boolean(&c.Webhooks.AllowInsecure),
			usage: "Permits webhooks at `http://localhost` and `http://127.0.0.1`, for development. For other " +
				"private addresses, use webhooks.allow."},
		{key: "webhooks.key_encryption_key", secret: true,
			value: encryptionKey(&c.Webhooks.KeyEncryptionKey),
			usage: "Key that encrypts the private signing keys of webhooks: 32 bytes in base64 or hexadecimal, the " +
				"same on all nodes. Without it, the Raft log, the snapshots and all backups contain the signing keys " +
				"in plain text. There is no flag, because other users can read the command line of a process."},
		{key: "webhooks.key_encryption_key_file", flag: "webhooks-key-encryption-key-file",
			example: "/etc/mainstem/webhook-key",
			value:   text(&c.Webhooks.KeyPath),
			usage:   "File with the key, as an alternative to webhooks.key_encryption_key."},
	}
}
