package doctor

import "mainstem/internal/diskspace"

// memberChecks examine each member on its own.
func memberChecks() []check {
	return []check{
		{name: "settings", needs: everyStatus, ok: "the settings of all nodes can be read", run: checkSettings,
			risk: "mistakes in the settings of this node are not found"},
		{name: "disk space", needs: everyReport, ok: "all nodes have enough free disk space", run: ofVoters(checkDiskSpace),
			risk: "when the disk of one voter is full, the cluster rejects all appends",
			fix:  "free disk space on this machine, or enlarge the volume of the data directory: docs/runbooks/DiskWatermark.md"},
		{name: "damage", needs: everyStatus, run: ofVoters(checkDamage),
			ok:   "no node has found damaged data so far; each one verifies its files once per storage.scrub_interval",
			risk: "a damaged node serves no reads, and the cluster tolerates one failure less",
			fix:  resyncFix("DIRECTORY")},
	}
}

// resyncFix omits --yes, because the dry run tells the operator to check the quorum first.
func resyncFix(dir string) string {
	return "stop the node, run `mainstem recover resync --data-dir " + dir + "` and follow its advice, and start the node " +
		"with --join; re-syncing a majority of the voters loses the data that only they have: docs/runbooks/CorruptionDetected.md"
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
	return results
}
