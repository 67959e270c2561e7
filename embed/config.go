package embed

import (
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/auth"
	"mainstem/cluster"
	"mainstem/httpapi"
)

// Config configures a Node. It needs either Dir or InMemory, and serves streams below /v1/stream by default.
type Config struct {
	// Dir is the data directory, which is created if it does not exist. No other node can use it at the same
	// time.
	Dir string
	// InMemory keeps all data in memory until Close, in place of Dir.
	InMemory bool
	// AllowedHosts are the public host names with which a proxy on this machine passes requests on: NAME, *.DOMAIN or *.
	// Without HTTP.Authenticator, the node refuses other public names at a loopback address, because a website can point
	// its own name there. The host of HTTP.PublicURL needs no entry. With none of these three fields, the node also
	// refuses requests that a proxy on this machine forwards for another machine.
	AllowedHosts []string
	// HTTP configures the handler: the path below which it serves streams, limits, timeouts and access control.
	HTTP httpapi.Config
	// MaxFeatureLevel keeps the data at the feature level of the previous release, so that you can go back to it.
	// It has no effect on data that has a higher level. 0: the data gets the level of this version.
	MaxFeatureLevel int
	// Fatal is called when the disk or its data has failed, so that nothing can be written any more. It must not return.
	// nil: panic.
	Fatal func(error)
	// Log receives the messages of the node. The node waits for its handler, so a handler that blocks also blocks requests.
	// nil: discarded.
	Log *slog.Logger
	// Metrics gets the metrics of the node. Serve it with promhttp. nil: they are not available.
	Metrics *prometheus.Registry
}

// Validate returns an error that names an invalid field.
func (c Config) Validate() error {
	if c.InMemory == (c.Dir != "") {
		return errors.New("embed: set either Dir to keep the streams, or InMemory to lose them at Close")
	}
	for _, name := range c.AllowedHosts {
		if _, err := auth.ParseHost(name); err != nil {
			return fmt.Errorf("embed: AllowedHosts: %w", err)
		}
	}
	if c.HTTP.Subscriptions != nil || c.HTTP.Webhooks != nil || c.HTTP.Damaged != nil {
		return errors.New("embed: HTTP.Subscriptions, Webhooks and Damaged must be empty; " +
			"only the command mainstem supports them")
	}
	if err := cluster.CheckMaxLevel(c.MaxFeatureLevel); c.MaxFeatureLevel != 0 && err != nil {
		return fmt.Errorf("embed: MaxFeatureLevel: %w", err)
	}
	if err := checkUnits(c.HTTP); err != nil {
		return err
	}
	return c.HTTP.Validate()
}

// checkUnits refuses a field such as LongPollTimeout: 30. It compiles, but means 30 nanoseconds.
func checkUnits(c httpapi.Config) error {
	for field, value := range reflect.ValueOf(c).Fields() {
		if field.Type != reflect.TypeFor[time.Duration]() {
			continue
		}
		if d := time.Duration(value.Int()); d > 0 && d < time.Millisecond {
			return fmt.Errorf("embed: HTTP.%s is %v, because a time.Duration counts nanoseconds; add a unit, as in %d * time.Second",
				field.Name, d, int64(d))
		}
	}
	return nil
}
