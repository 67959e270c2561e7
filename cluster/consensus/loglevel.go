package consensus

import (
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"mainstem/stream"
)

// levelSearchMax limits the entries that CheckLogLevel reads.
const levelSearchMax = 1024

// CheckLogLevel returns an error if a log has entries of a newer version after the index applied. A node would otherwise
// vote and serve until it applies them. The level of the log does not fall, so the last entry with one decides.
func CheckLogLevel(log LogStore, applied uint64, skipped []stream.EntryID) error {
	last, _ := log.LastIndex() // Raft reports the errors of the log.
	for index := last; index > applied && last-index < levelSearchMax; index-- {
		var entry raft.Log
		if log.GetLog(index, &entry) != nil {
			break
		}
		if entry.Type != raft.LogCommand {
			continue
		}
		if err := stream.CheckEntryLevel(entry.Data); err != nil && !slices.Contains(skipped, stream.IdentifyEntry(index, entry.Data)) {
			return fmt.Errorf("cannot apply entry %d: %w", index, err)
		}
		if stream.EntryFeatureLevel(entry.Data) >= stream.StoredFeatureLevel {
			break
		}
	}
	return nil
}
