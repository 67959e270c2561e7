package chaos

import (
	"fmt"
	"strings"
)

// The kinds of violations in a history.
const (
	faultLost       = "lost"       // An acknowledged append is missing.
	faultDuplicated = "duplicated" // An append is stored more than once.
	faultGhost      = "ghost"      // A rejected append is stored.
	faultUnknown    = "unknown"    // The stream has content that no client has sent.
	faultPartial    = "partial"    // An append is stored incompletely.
	faultReordered  = "reordered"  // Appends have the wrong order.
	faultOffset     = "offset"     // A response has a wrong offset.
	faultStale      = "stale"      // An up-to-date response misses earlier appends.
	faultBytes      = "bytes"      // A read has returned wrong bytes.
	faultGap        = "gap"        // A live reader has missed or repeated data.
	faultState      = "state"      // A closed, deleted or forked stream has the wrong final state.
	faultReplicas   = "replicas"   // The nodes have different content.
	faultLinear     = "linear"     // The history of a register is not linearizable.
	faultRejected   = "rejected"   // An append has failed on a healthy node.
	faultGroup      = "group"      // A consumer group or a message ID has broken a guarantee.
	faultIncomplete = "incomplete" // The history is not sufficient for a validation.
)

const findingsShown = 12

// validation is the result of a validation.
type validation struct {
	operations int
	acked      int // acknowledged writes
	rejected   int // writes
	unknown    int // writes with an unknown outcome
	stored     int // of these, found at the end
	reads      int // catch-up reads and HEAD requests
	upToDate   int // of these, with an up-to-date response
	liveReads  int // events and long-poll responses with data
	registers  int // histories for Porcupine
	undecided  int // of these, without a result in time

	leases                 int // of the consumer group
	timers, patternChanges int
	repeatedIDs            int // messages that were dropped as duplicates

	wrong    map[string]int
	findings []string // the first few
}

func newValidation() *validation { return &validation{wrong: map[string]int{}} }

func (v *validation) fail(kind, format string, args ...any) {
	v.wrong[kind]++
	if len(v.findings) < findingsShown {
		v.findings = append(v.findings, kind+": "+fmt.Sprintf(format, args...))
	}
}

// err returns an error if there are violations.
func (v *validation) err() error {
	if len(v.wrong) == 0 {
		return nil
	}
	return fmt.Errorf("%s\n  %s", counts(v.wrong), strings.Join(v.findings, "\n  "))
}

// add adds the numbers of another validation.
func (v *validation) add(w *validation) {
	v.operations += w.operations
	v.acked += w.acked
	v.rejected += w.rejected
	v.unknown += w.unknown
	v.stored += w.stored
	v.reads += w.reads
	v.upToDate += w.upToDate
	v.liveReads += w.liveReads
	v.registers += w.registers
	v.undecided += w.undecided
	v.leases += w.leases
	v.timers += w.timers
	v.patternChanges += w.patternChanges
	v.repeatedIDs += w.repeatedIDs
	if v.wrong == nil {
		v.wrong = map[string]int{}
	}
	for kind, n := range w.wrong {
		v.wrong[kind] += n
	}
}

func (v validation) String() string {
	return fmt.Sprintf("%d operations; writes: %d acknowledged, %d rejected, %d unknown (%d of them stored); "+
		"%d reads (%d up to date), %d live reads, %d registers (%d undecided); %d consumer leases, "+
		"%d timers, %d pattern changes, %d repeated message IDs; "+
		"lost %d, duplicated %d, reordered %d, live readers with a gap %d, other violations %d",
		v.operations, v.acked, v.rejected, v.unknown, v.stored, v.reads, v.upToDate, v.liveReads, v.registers, v.undecided,
		v.leases, v.timers, v.patternChanges, v.repeatedIDs,
		v.wrong[faultLost], v.wrong[faultDuplicated], v.wrong[faultReordered], v.wrong[faultGap], v.others())
}

// others returns the number of violations without their own column.
func (v validation) others() (n int) {
	for kind, m := range v.wrong {
		switch kind {
		case faultLost, faultDuplicated, faultReordered, faultGap:
		default:
			n += m
		}
	}
	return n
}
