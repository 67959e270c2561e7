package server

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/auth"
	"mainstem/cluster/peer/peertls"
	"mainstem/httpapi/adminapi"
	"mainstem/internal/conditions"
	"mainstem/internal/phase"
	"mainstem/internal/textfile"
	"mainstem/node/deliver"
	"mainstem/node/settings"
)

// credentials are the certificates, keys and tokens of a node.
type credentials struct {
	log *slog.Logger

	clientTLS  *clientTLS     // nil if clients connect without TLS
	peerTLS    *peertls.Layer // nil without a join token
	peerExpiry *atomic.Int64  // of the certificate file of peerTLS; nil without one
	joinTokens *joinTokens
	webhookKey []byte // encrypts the signing keys of webhooks; nil for none
	clients    *auth.Authenticator

	adminToken      adminapi.Token
	adminConfigured string // token from the settings, or ""
}

// openCredentials reads all credentials from their files. It writes nothing. Its error names each invalid file.
// With an error, it still returns the credentials for other nodes if these are valid, and otherwise nil.
func openCredentials(cfg settings.Config, log *slog.Logger, metrics *prometheus.Registry) (*credentials, error) {
	c := &credentials{log: log, adminConfigured: cfg.Auth.AdminToken}
	var clientErr, peerErr, joinErr, webhookErr, authErr error
	c.clientTLS, clientErr = openClientTLS(cfg.TLS, log, metrics)
	c.peerTLS, c.peerExpiry, peerErr = openPeerTLS(cfg.Peers, log, metrics)
	c.joinTokens, joinErr = openJoinTokens(cfg.Peers.JoinTokenFile, log, c.configureAdminToken)
	c.webhookKey, webhookErr = readWebhookKey(cfg.Webhooks)
	c.clients, authErr = openAuthenticator(cfg, &c.adminToken, log)
	err := errors.Join(clientErr, peerErr, phase.Load.In(joinErr), phase.Load.In(webhookErr), phase.Load.In(authErr))
	if peerErr != nil || joinErr != nil {
		return nil, err
	}
	if err != nil {
		return c, err
	}
	c.configureAdminToken()
	return c, nil
}

// run reads changed files again until ctx ends.
func (c *credentials) run(ctx context.Context) error {
	var watchers sync.WaitGroup
	if c.clientTLS != nil {
		watchers.Go(func() { c.clientTLS.files.Run(ctx) })
	}
	if c.peerTLS != nil {
		watchers.Go(func() { c.peerTLS.Run(ctx) })
	}
	if c.joinTokens.files != nil {
		watchers.Go(func() { c.joinTokens.files.Run(ctx) })
	}
	defer watchers.Wait()
	return c.clients.Run(ctx)
}

// watch adds the files that the node has rejected, and what is wrong with its access control, to a list.
func (c *credentials) watch(list *conditions.List) {
	auth.Watch(list, c.clients)
	list.WatchError(conditions.JoinTokenRejected, c.joinTokens.files.Problem)
	if c.clientTLS != nil {
		list.WatchError(conditions.CertificateRejected, c.clientTLS.files.Problem)
	}
	if c.peerTLS != nil {
		c.peerTLS.Watch(list)
	}
	for _, warning := range c.joinTokens.warnings {
		keepWarning(list, conditions.Fault{Cause: warning})
	}
}

// configureAdminToken uses the admin token of the settings, or derives one from each join token. Without
// both, the token comes from the data directory. Call it again when the join tokens have changed.
func (c *credentials) configureAdminToken() {
	var tokens []string
	for _, key := range c.joinTokens.current().Derive("admin") {
		tokens = append(tokens, base64.RawURLEncoding.EncodeToString(key))
	}
	if c.adminConfigured != "" {
		tokens = []string{c.adminConfigured}
	}
	if len(tokens) > 0 {
		c.logTokenError(c.adminToken.Configure(tokens))
	}
}

// storeAdminToken writes the admin token to a directory, where commands find it.
func (c *credentials) storeAdminToken(dir string) { c.logTokenError(c.adminToken.Store(dir)) }

// logTokenError logs that the admin token is not in its file. The node accepts the token nevertheless, and
// starts with a full disk.
func (c *credentials) logTokenError(err error) {
	if err != nil {
		c.log.Warn("mainstem commands on this machine cannot find the admin token", "err", err)
	}
}

// sharedSecret returns a function that returns a secret of all nodes, or nil if there is none. It does not
// use an admin token from the settings: such a token can be short, and a client could guess it with the
// help of texts that are encrypted with it.
// A single node without a join token uses the admin token that it has generated. With one from the settings, each
// restart therefore changes the key, and the list of blocks loses the names of their folders.
func (c *credentials) sharedSecret() func() string {
	switch {
	case c.joinTokens.listingKey.Load() != nil:
		return func() string { return *c.joinTokens.listingKey.Load() }
	case c.adminConfigured == "":
		return func() string { return c.adminToken.Valid()[0] }
	}
	return nil
}

// openAuthenticator opens all configured ways to authenticate clients. Its error names each invalid
// setting.
func openAuthenticator(cfg settings.Config, token auth.Secrets, log *slog.Logger) (c *auth.Authenticator, err error) {
	a := cfg.Auth
	a.APIKeys.Log, a.JWTs.Log, a.Forward.Log = log, log, log
	c = &auth.Authenticator{AdminToken: token}
	check := func(key string, problem error) {
		if problem != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", key, problem))
		}
	}
	var problem error
	if a.UsesAPIKeys() {
		c.APIKeys, problem = auth.OpenAPIKeys(a.APIKeys)
		check("auth.api_keys_path", problem)
	}
	if a.UsesSignedURLs() {
		secrets, problem := signedURLSecrets(a, log)
		if problem == nil {
			c.SignedURLs, problem = auth.NewSignedURLs(auth.SignedURLsConfig{Secrets: secrets})
		}
		check("auth.signed_url", problem)
	}
	if a.UsesJWTs() {
		c.JWTs, problem = auth.OpenJWTs(a.JWTs)
		check("auth.jwt", problem)
	}
	if a.Forward.URL != "" {
		c.ForwardAuth, problem = auth.NewForwardAuth(a.Forward)
		check("auth.forward.url", problem)
	}
	if own := cfg.HTTP.PublicURL; own != "" {
		check("server.public_url", c.TrustOrigin(own))
	}
	for _, origin := range cfg.HTTP.CORSOrigins {
		check("http.cors_origins", c.TrustOrigin(origin))
	}
	return c, err
}

// signedURLSecrets returns the secret of the settings, and those of the file, which has one per line.
func signedURLSecrets(a settings.Auth, log *slog.Logger) ([][]byte, error) {
	secrets, err := parseSigningSecrets("auth.signed_url.secret", []byte(a.SignedURLSecret), log)
	if err != nil || a.SignedURLSecretPath == "" {
		return secrets, err
	}
	content, err := os.ReadFile(a.SignedURLSecretPath)
	if err != nil {
		return nil, err
	}
	more, err := parseSigningSecrets(a.SignedURLSecretPath, content, log)
	return append(secrets, more...), err
}

// parseSigningSecrets returns each secret without a byte order mark and surrounding spaces, and also as it is
// written. An application that reads the same file may sign with either form.
func parseSigningSecrets(source string, content []byte, log *slog.Logger) ([][]byte, error) {
	text := textfile.Decode(content)
	if err := textfile.CheckSecrets(text); err != nil {
		return nil, fmt.Errorf("%s: %w", source, err)
	}
	clean, err := splitSigningSecrets(text, strings.TrimSpace)
	literal, literalErr := splitSigningSecrets(content, func(line string) string { return strings.TrimRight(line, "\r\n") })
	if err != nil && literalErr != nil {
		return nil, fmt.Errorf("%s: %w", source, textfile.Explain(err, text))
	}
	warnOfSecret(log, source, textfile.SecretWarning(text))
	secrets := append(clean, literal...)
	slices.SortFunc(secrets, bytes.Compare)
	return slices.CompactFunc(secrets, bytes.Equal), nil
}

func splitSigningSecrets(content []byte, trim func(string) string) (secrets [][]byte, err error) {
	for i, line := range strings.Split(string(content), "\n") {
		if strings.TrimSpace(strings.TrimPrefix(line, textfile.Mark)) == "" {
			continue
		}
		secret, err := auth.ParseSigningSecret(trim(line))
		if err == nil { // checks the length
			_, err = auth.NewSignedURLs(auth.SignedURLsConfig{Secrets: [][]byte{secret}})
		}
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
		secrets = append(secrets, secret)
	}
	return secrets, nil
}

// warnOfSecret logs a warning, unless it is "". The secret stays valid, because it may be in use.
func warnOfSecret(log *slog.Logger, source, warning string) {
	if warning != "" {
		log.Warn("a secret is probably not saved as intended", "source", source, "problem", warning,
			"before_a_change", "see docs/guides/tls.md")
	}
}

// readWebhookKey returns the key that encrypts the signing keys of webhooks, or nil.
func readWebhookKey(w settings.Webhooks) ([]byte, error) {
	if w.KeyPath == "" {
		return w.KeyEncryptionKey, nil
	}
	text, err := textfile.Read(w.KeyPath)
	if err != nil {
		return nil, fmt.Errorf("--webhooks-key-encryption-key-file: %w", err)
	}
	key, err := deliver.ParseKeyEncryptionKey(string(text))
	if err != nil {
		return nil, fmt.Errorf("--webhooks-key-encryption-key-file %s: %w", w.KeyPath, textfile.Explain(err, text))
	}
	return key, nil
}
