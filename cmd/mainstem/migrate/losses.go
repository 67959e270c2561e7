package migrate

import (
	"fmt"
	"sync"

	"mainstem/client"
)

// NotCopied describes what each copy lacks, for the help of the commands. Losses reports what only some copies lack.
const NotCopied = "A copy has the data, the content type, the lifetime, the retention, the labels and the close of its " +
	"original, with the reason of the close. It has new offsets and times, and indexes that begin at 0. It has no " +
	"checkpoints, producers, message IDs, subscriptions or lease, and the copy of a fork is independent of its source."

// Loss describes something that a reader of the original can observe, and a reader of the copy cannot.
type Loss string

const (
	// LostCheckpoints is visible only in a backup.
	LostCheckpoints Loss = "has checkpoints, which its copy lacks"

	lostLease Loss = "has a writer with a lease, which its copy lacks; the copy stays open, and its readers wait; " +
		"after the original has ended, copy it again, from a new export or backup if you use one; " +
		"do not close the copy, because a failed answer would look complete"
	lostNumbers Loss = "was trimmed, so the numbers of its messages change; those of the copy begin at 0"
	lostSource  Loss = "is a fork; its copy has all data, but no forked_from"
	lostReason  Loss = "was closed because its writer had failed, but the target stores no reason for a close, so the copy looks complete"
	lostWill    Loss = "ends with a will, but its copy lacks this mark, so readers of the copy get an error after the will"
	lostPolicy  Loss = "has another lifetime or retention than its copy, and the target has refused the change; " +
		"use `mainstem stream update`"
	otherPolicy Loss = "keeps its lifetime and retention on the target, although its original has others; " +
		"`mainstem stream show` prints them; if they are too short, extend them with `mainstem stream update`"
)

// Losses warns of the first stream with each kind of Loss. It is safe for concurrent use. A nil *Losses is silent.
type Losses struct {
	warn func(error)
	seen sync.Map // of Loss
}

// NewLosses returns Losses that call warn.
func NewLosses(warn func(error)) *Losses { return &Losses{warn: warn} }

// Report records a Loss of a stream.
func (l *Losses) Report(loss Loss, name string) {
	if l == nil {
		return
	}
	if _, isRepeated := l.seen.LoadOrStore(loss, true); !isRepeated {
		l.warn(fmt.Errorf("warning: %s %s (further such streams are not named)", name, loss))
	}
}

// Check reports the losses that the properties of an original show.
func (l *Losses) Check(original client.Info) {
	if original.LeaseSeconds > 0 && !original.Closed {
		l.Report(lostLease, original.Name)
	}
	if original.Earliest != "" {
		l.Report(lostNumbers, original.Name)
	}
	if original.ForkedFrom != "" {
		l.Report(lostSource, original.Name)
	}
}
