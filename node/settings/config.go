package settings

import (
	"time"

	"mainstem/auth"
	"mainstem/cluster"
	"mainstem/cluster/peer/peertls"
	"mainstem/fsm"
	"mainstem/httpapi"
	"mainstem/httpapi/forwarded"
	"mainstem/internal/tracing"
	"mainstem/node/deliver"
	"mainstem/storage"
	"mainstem/storage/datadir"
	"mainstem/storage/raftlog"
	"mainstem/storage/scrub"
	"mainstem/storage/tier"
)

// Config contains the settings of a node. Most settings are fields of the Config struct of the
// package that uses them. Fields of these structs that are not settings, such as callbacks, are
// zero.
type Config struct {
	Server  Server
	Storage Storage
	Peers   Peers
	TLS     TLS
	Auth    Auth
	Log     Log

	HTTP       httpapi.Config
	Cluster    cluster.Config
	Machine    fsm.Config
	Database   storage.Config
	Space      datadir.SpaceConfig
	RaftLog    raftlog.Config
	Compaction fsm.CompactionConfig
	Tier       Tier
	Scrub      scrub.Config
	Webhooks   Webhooks
	Proxy      Proxy
	Tracing    tracing.Config
}

// Server configures the ports for clients and operators, and the end of the process.
type Server struct {
	Addr              string // of the client port
	AdminAddr         string // "" if the client port serves operators too
	ShutdownTimeout   time.Duration
	DrainSpread       time.Duration
	ReadHeaderTimeout time.Duration
	ReadBodyTimeout   time.Duration
	IdleTimeout       time.Duration
	HeaderBytesMax    int64
	ConnectionsMax    int // 0: as many as open files and memory allow
	AllowedHosts      []string
	Console           bool
}

// Storage selects where a node stores its data.
type Storage struct {
	Mode        string
	DataDir     string
	Temporary   bool // The node creates the directory and deletes it at the end.
	EraseGrace  time.Duration
	memoryBytes int64 // for all caches; see Loaded.derive
}

// InMemory reports whether the node stores its data in memory only.
func (s Storage) InMemory() bool { return s.Mode == ModeMemory }

// The values of storage.mode. The first three have the same effect.
const (
	ModeFileDurable = "file-durable"
	ModeACID        = "acid"
	ModeFileFast    = "file-fast"
	ModeMemory      = "memory"
)

// Auth configures the authentication of clients and operators.
type Auth struct {
	AdminToken          string // "" if the node derives or generates it
	AllowAnonymous      bool   // A node that is not local may run without a credential.
	APIKeys             auth.APIKeysConfig
	SignedURLSecret     string
	SignedURLSecretPath string
	JWTs                auth.JWTsConfig
	Forward             auth.ForwardAuthConfig
}

// UsesAPIKeys reports whether clients can authenticate with API keys.
func (a Auth) UsesAPIKeys() bool { return a.APIKeys.Key != "" || a.APIKeys.Path != "" }

// UsesJWTs reports whether clients can authenticate with JWTs.
func (a Auth) UsesJWTs() bool {
	return a.JWTs.KeyPath != "" || a.JWTs.JWKSPath != "" || a.JWTs.JWKSURL != ""
}

// UsesSignedURLs reports whether clients can authenticate with signed URLs.
func (a Auth) UsesSignedURLs() bool { return a.SignedURLSecret != "" || a.SignedURLSecretPath != "" }

// required reports whether clients must authenticate.
func (a Auth) required() bool {
	return a.UsesAPIKeys() || a.UsesSignedURLs() || a.UsesJWTs() || a.Forward.URL != ""
}

// Webhooks configures the webhooks of subscriptions.
type Webhooks struct {
	deliver.Config
	KeyPath string // file with KeyEncryptionKey
}

// Tier configures tiered storage.
type Tier struct {
	tier.Config
	URL string // of the object store; "" if the tier is off
}

// Proxy configures trusted proxies.
type Proxy struct {
	forwarded.Config
	enabled  bool
	identity string // identityNone or identityHeader
}

// Log configures the log of the node.
type Log struct {
	Level  string // a name that slog.Level.UnmarshalText accepts
	Format string // "text" or "json"
}

// Peers configures the connections to other nodes.
type Peers struct {
	Addr          string // of the peer port
	GossipAddr    string // "": the node has no other nodes
	JoinTokenFile string // "": the node accepts only nodes on the same machine
	TLS           peertls.Config
	advertiseHost string
}
