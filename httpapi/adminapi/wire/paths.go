package wire

// Paths of the probes. Every port of a node serves them, because a load balancer probes the port to
// which it sends clients.
const (
	LivePath   = "/livez"
	StartPath  = "/startupz"
	ReadyPath  = "/readyz"
	HealthPath = "/healthz"
)

// Paths of endpoints for monitoring tools and profilers.
const (
	MetricsPath  = "/metrics"
	ProfilesPath = "/debug/pprof/"
)

// Paths of endpoints that report and change the cluster.
const (
	PathPrefix     = "/v1/cluster/" // of all following paths
	StatusPath     = "/v1/cluster/status"
	MembersPath    = "/v1/cluster/members"
	OverviewPath   = "/v1/cluster/overview"
	TopPath        = "/v1/cluster/top"
	DoctorPath     = "/v1/cluster/doctor"
	JoinPath       = "/v1/cluster/join"
	TransferPath   = "/v1/cluster/transfer-leader"
	RotateKeyPath  = "/v1/cluster/rotate-webhook-key"
	RepairTimePath = "/v1/cluster/repair-time"
	BackupPath     = "/v1/cluster/backup"
	BackupDonePath = "/v1/cluster/backup/done"
	// BackupFailedPath receives a FailedBackup.
	BackupFailedPath = "/v1/cluster/backup/failed"
	ConfigPath       = "/v1/cluster/config"
	LogPath          = "/v1/cluster/log"
	ChecksumPath     = "/v1/cluster/checksum"
)

// The pages that a node gets from another member at MembersPath/ID/PAGE. They have the content of
// StatusPath, MetricsPath, ConfigPath and LogPath of that member.
const (
	PageStatus  = "status"
	PageMetrics = "metrics"
	PageConfig  = "config"
	PageLog     = "log"
)

// Parameters of BackupPath.
const (
	ParamBaseCluster = "base_cluster" // cluster ID of the backup on which the new one is based
	ParamBaseIndex   = "base_index"   // log index of that backup
	ParamLocal       = "local"        // true: back up the local replica as it is, also without a leader
)

// ReasonBaseMismatch is the reason of a response to BackupPath if the node cannot continue from the base.
const ReasonBaseMismatch = "BASE_MISMATCH"

// Parameter, limit and response header of LogPath.
const (
	ParamLines        = "lines" // number of lines to return
	LogLinesMax       = 2000
	LinesBeforeHeader = "Log-Lines-Before" // number of older lines that the response does not contain
)

// FailedBackup says why a command could not store a backup.
type FailedBackup struct {
	Error string `json:"error"`
}
