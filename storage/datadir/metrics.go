package datadir

import (
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"mainstem/internal/diskspace"
)

// watermarkValues has the values of mainstem_disk_watermark.
var watermarkValues = map[diskspace.Level]int64{diskspace.OK: 0, diskspace.Low: 1, diskspace.Full: 2}

// RegisterMetrics publishes the Status. Call it once per registry.
func (s *Space) RegisterMetrics(r prometheus.Registerer) {
	gauge := func(name, help string, value func() int64) {
		r.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(value()) }))
	}
	gauge("mainstem_disk_free_bytes", "Free bytes on the disk of the data directory, or on that of a store with a worse watermark.",
		func() int64 { return s.Status().Free })
	gauge("mainstem_disk_total_bytes", "Size of the disk that mainstem_disk_free_bytes describes.", func() int64 { return s.Status().Total })
	gauge("mainstem_replica_disk_bytes", "Disk space of the database, the log and the snapshots together.", (&replicaSize{dir: s.cfg.Dir}).get)
	gauge("mainstem_disk_watermark",
		"0 with enough disk space, 1 below the soft watermark, 2 below the hard watermark: appends are rejected.",
		func() int64 { return watermarkValues[s.Status().Level] })
	gauge("mainstem_ballast_bytes", "Size of the file that reserves disk space; 0 if it was removed because the disk is full.",
		func() int64 { return s.Status().Ballast })
}

// replicaSizeLife is the time for which a measured size is reused, because a measurement visits each file.
const replicaSizeLife = 30 * time.Second

// replicaSize is a cache for Dir.ReplicaBytes.
type replicaSize struct {
	dir Dir

	mu    sync.Mutex // guards the fields below
	bytes int64
	at    time.Time
}

func (r *replicaSize) get() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.at) >= replicaSizeLife {
		r.bytes, r.at = r.dir.ReplicaBytes(), time.Now()
	}
	return r.bytes
}
