package embed

import (
	"errors"
	"fmt"
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/cluster"
	"mainstem/httpapi"
)

// Config configures a Node. The zero value keeps streams in memory and serves them below /v1/stream.
type Config struct {
	// Dir is the data directory, which is created if it does not exist. No other node can use it at the same
	// time. "" keeps all data in memory until Close.
	Dir string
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
	Log     *slog.Logger
	Metrics *prometheus.Registry // the node registers its metrics in it; nil: a new registry
}

// Validate returns an error that names an invalid field.
func (c Config) Validate() error {
	if c.HTTP.Subscriptions != nil || c.HTTP.Webhooks != nil || c.HTTP.Damaged != nil {
		return errors.New("embed: HTTP.Subscriptions, Webhooks and Damaged must be empty; " +
			"only the command mainstem supports them")
	}
	if err := cluster.CheckMaxLevel(c.MaxFeatureLevel); c.MaxFeatureLevel != 0 && err != nil {
		return fmt.Errorf("embed: MaxFeatureLevel: %w", err)
	}
	return c.HTTP.Validate()
}
