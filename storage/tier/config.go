package tier

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/client_golang/prometheus"

	"mainstem/internal/conditions"
	"mainstem/stream"
)

// Config configures a Tier. Zero values select the documented defaults.
type Config struct {
	Store       Store         // nil: this node uploads nothing and cannot read archived data
	LocalBytes  uint64        // the leader uploads while more data is local; 10 GiB
	ObjectBytes int           // size at which an object is complete; 16 MiB
	ExtentBytes int           // limits an extent with several records; 1 MiB
	CacheBytes  int64         // of the disk cache; 1 GiB
	DeleteAfter time.Duration // time from the release of an object to its deletion; 1 h
	Timeout     time.Duration // of a read, and of a request for up to 1 MiB; 20 s

	FS       vfs.FS // required with Store
	CacheDir string // required with Store
	// URL names Store. Without it, a copy of the data directory is assumed to use the store of its original.
	URL string
	// Original returns the path of the data directory that this one was copied from, if both use the same
	// store, and otherwise "". Default: none.
	Original func() string
	// ClearLeftovers removes unreadable data from the local records, so that no later upload has it.
	ClearLeftovers func(context.Context) error
	Now            func() time.Time      // time.Now
	Log            *slog.Logger          // nothing is logged
	Metrics        prometheus.Registerer // a new registry
	Conditions     *conditions.List      // nothing is reported
}

// Store stores objects by name. objectstore.Bucket implements it. After an error, the store can still
// access the slice that it has received, so the caller must not use it again.
type Store interface {
	// Put stores an object durably.
	Put(ctx context.Context, name string, content []byte) error
	// ReadAt fills into, which is not empty. The error wraps fs.ErrNotExist if there is no such object,
	// or if the object ends before the range does.
	ReadAt(ctx context.Context, name string, into []byte, offset int64) error
	// OpenRange sends one request for a range that is not empty. The caller reads the range in parts and
	// closes it. OpenRange or a read fails like ReadAt. A read also fails when ctx ends.
	OpenRange(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error)
	// Delete removes an object if it exists.
	Delete(ctx context.Context, name string) error
	// Walk calls visit with the complete name of each object below dir, until visit returns an error.
	Walk(ctx context.Context, dir string, visit func(name string) error) error
}

// Cluster connects the tier with the other nodes.
type Cluster interface {
	Submit(context.Context, stream.Command) (stream.Result, error)
	Membership() Membership
	// DiskIsLow reports whether this node is low on disk space.
	DiskIsLow() bool
	// HandOver transfers the leadership to a voter for which Tier.ReachesStore is true. It does nothing without one.
	HandOver(context.Context) error
}

// Membership describes the cluster as this node sees it.
type Membership struct {
	ClusterID, NodeID string
	Voters            []string // the IDs of all members except the read replicas, which must not delay uploads
	// Applied is an index that all members have reached, or 0. A read replica counts, because a failover can promote it.
	Applied uint64
}

const (
	// pollInterval is the time between two checks of the local state.
	pollInterval = time.Second
	// retryPause follows an error of a background task.
	retryPause = 3 * time.Second
	// objectTimeoutFactor multiplies Config.Timeout for requests that transfer more than 1 MiB.
	objectTimeoutFactor = 10
)

// WithDefaults returns c with the defaults of the settings.
func (c Config) WithDefaults() Config {
	c.LocalBytes, c.ObjectBytes = cmp.Or(c.LocalBytes, 10<<30), cmp.Or(c.ObjectBytes, 16<<20)
	c.CacheBytes, c.DeleteAfter = cmp.Or(c.CacheBytes, 1<<30), cmp.Or(c.DeleteAfter, time.Hour)
	c.Timeout, c.ExtentBytes = cmp.Or(c.Timeout, 20*time.Second), cmp.Or(c.ExtentBytes, extentBytes)
	return c
}

// upkeepInterval is the time between two checks of the marker, the cache and the table of objects.
func (c Config) upkeepInterval() time.Duration {
	return min(time.Minute, max(c.DeleteAfter, pollInterval))
}
