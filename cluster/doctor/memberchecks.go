package doctor

import (
	"maps"
	"slices"
	"time"

	"mainstem/internal/diskspace"
)

const (
	// The alerts in deploy/prometheus use the same limits.
	certificateWarning  = 14 * 24 * time.Hour
	certificateCritical = 2 * 24 * time.Hour

	// fsyncSamplesMin is the number of writes from which on a 99th percentile is meaningful.
	fsyncSamplesMin = 100
)

// memberChecks examine each member on its own.
func memberChecks() []check {
	return []check{
		{name: "settings", needs: everyStatus, ok: "the settings of all nodes can be read", run: checkSettings,
			risk: "mistakes in the settings of this node are not found"},
		{name: "disk space", needs: everyReport, ok: "all nodes have enough free disk space", run: ofVoters(checkDiskSpace),
			risk: "when the disk of one voter is full, the cluster rejects all appends",
			fix:  "free disk space on this machine, or enlarge the volume of the data directory: docs/runbooks/DiskWatermark.md"},
		{name: "damage", needs: everyMetrics, ok: "no node has found damaged data", run: ofVoters(checkDamage),
			risk: "a damaged node serves no reads, and the cluster tolerates one failure less",
			fix: "stop the node, run `mainstem recover resync --data-dir DIRECTORY --yes` with its data directory, " +
				"and start it with --join: docs/runbooks/CorruptionDetected.md"},
		{name: "fsync", needs: everyMetrics, ok: "the disks are fast enough", run: ofVoters(checkFsync),
			risk: "each append waits for such a write on the leader and on a follower; " +
				"if the writes are too slow, the cluster elects a new leader",
			fix: "use a local SSD or a volume with more operations per second; `mainstem bench disk DIRECTORY` measures a disk"},
		{name: "certificates", needs: everyMetrics, ok: "no certificate expires soon", run: checkCertificates,
			risk: "when the certificate has expired, new connections fail",
			fix:  "renew the certificate and replace its files; the node reads changed files without a restart"},
	}
}

func checkSettings(x Examination) (results []result) {
	for _, m := range x.responding() {
		if m.SettingsErr != nil {
			results = append(results, warning(m.ID, "the settings of %s could not be read: %v", m.ID, m.SettingsErr).
				withFix("run this command on the machine of the node, or set %s to the admin token: docs/security.md", x.TokenVariable))
		}
	}
	return results
}

func checkDiskSpace(x Examination) (results []result) {
	levels := map[diskspace.Level]Level{diskspace.Low: Warning, diskspace.Full: Critical}
	for _, m := range x.latestMembers() {
		if level := levels[m.Disk.Level]; level != "" && m.Reachable {
			r := warning(m.NodeID, "disk space of %s: %v", m.NodeID, m.Disk)
			r.level = level
			results = append(results, r)
		}
	}
	return results
}

func checkDamage(x Examination) (results []result) {
	for _, m := range x.latestMembers() {
		if m.Damage != "" {
			results = append(results, critical(m.NodeID, "the database of %s is damaged: %s", m.NodeID, m.Damage))
		}
	}
	for _, m := range x.responding() {
		if n, _ := m.Metrics.Sum("mainstem_corruption_total"); n > 0 {
			results = append(results, warning(m.ID, "%s has found damaged records, files or blocks (%v since its start)", m.ID, n).
				withFix("read the log of the node, which names the files, and check its disk: docs/runbooks/CorruptionDetected.md"))
		}
		if n, _ := m.Metrics.Sum("mainstem_scrub_mismatch_total"); n > 0 {
			results = append(results, warning(m.ID, "%s has found differences between the replicas (%v since its start)", m.ID, n).
				withFix("follow docs/runbooks/ReplicaDivergence.md"))
		}
	}
	return results
}

func checkFsync(x Examination) (results []result) {
	for _, m := range x.responding() {
		seconds, writes := m.Metrics.quantile(0.99, "mainstem_fsync_seconds", "store", "log")
		p99 := time.Duration(min(seconds, FsyncMax.Seconds()) * float64(time.Second))
		level := rateFsync(p99)
		if m.Metrics != nil && writes < fsyncSamplesMin {
			results = append(results, result{level: Unknown, node: m.ID,
				message: m.ID + " has written too little since its start to rate its disk",
				fix:     "run this command later, or measure the disk with --data-dir"})
		}
		if writes < fsyncSamplesMin || level == OK {
			continue
		}
		r := warning(m.ID, "writes to the Raft log of %s take up to %s (99th percentile)", m.ID, p99)
		r.level = level
		results = append(results, r)
	}
	return results
}

func checkCertificates(x Examination) (results []result) {
	for _, m := range x.responding() {
		expiry := m.Metrics.ByLabel("mainstem_certificate_expiry_timestamp_seconds", "use")
		for _, use := range slices.Sorted(maps.Keys(expiry)) {
			at := time.Unix(int64(expiry[use]), 0).UTC()
			left := at.Sub(x.At)
			if left > certificateWarning {
				continue
			}
			verb := "expires"
			if left <= 0 {
				verb = "expired"
			}
			r := warning(m.ID, "the certificate of %s for %s %s at %s", m.ID, use, verb, at.Format(time.RFC3339))
			if left <= certificateCritical {
				r.level = Critical
			}
			results = append(results, r)
		}
	}
	return results
}
