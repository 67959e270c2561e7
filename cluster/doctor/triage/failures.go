package triage

import (
	"fmt"

	"mainstem/stream"
	"mainstem/stream/subs"
)

// sampledStreamsMax limits the failing streams that a diagnosis reads, because a listing has up to 1,000 diagnoses.
const sampledStreamsMax = 100

// failureCauses divides the failing streams of a subscription by CauseOf. The two causes add up to less than total if
// there are more than sampledStreamsMax.
type failureCauses struct{ total, handler, workersDied int }

// CauseOf returns why the next message of a stream has failed: Failing, WorkersDied, or "" if it has not failed.
// Expired leases alone do not show that the message is at fault, so nothing advises to skip it.
func CauseOf(w subs.Work) Kind {
	switch {
	case !w.IsFailing():
		return ""
	case w.Errors == 0 && w.Crashes > 0:
		return WorkersDied
	}
	return Failing
}

func sampleFailures(s *subs.Subscription, source Source) (c failureCauses, err error) {
	c.total = s.Group.FailingLinks
	if c.total == 0 {
		return c, nil
	}
	var linkErr error
	visited := 0
	err = source.EachLinkError(s.Number, "", func(name stream.Name, _ string) bool {
		var l subs.LinkInfo
		l, _, linkErr = source.Link(s.Number, name)
		switch CauseOf(l.Work) {
		case Failing:
			c.handler++
		case WorkersDied:
			c.workersDied++
		}
		visited++
		return linkErr == nil && visited < sampledStreamsMax
	})
	if err != nil {
		return c, err
	}
	return c, linkErr
}

func (d *Diagnosis) addFailures(c failureCauses) {
	if c.handler > 0 {
		d.add(Failing, Warning, "The handler is failing on "+c.describe(c.handler)+".",
			"Deploy a fix, or drop a failing message for good with `mainstem subscription skip ID STREAM`. "+
				"`mainstem subscription pause ID` stops the retries, but not TTLs and retention.")
	}
	if c.workersDied > 0 {
		d.add(WorkersDied, Warning, "Workers died repeatedly while handling "+c.describe(c.workersDied)+".",
			"The handler reported no error. Check the workers for restarts, out-of-memory kills and calls that block lease renewals.")
	}
}

// describe returns the number of streams with one cause, and says if it is only that of a sample.
func (c failureCauses) describe(n int) string {
	if c.total > sampledStreamsMax {
		return fmt.Sprintf("at least %d of %d affected streams", n, c.total)
	}
	return countStreams(n)
}

func countStreams(n int) string {
	if n == 1 {
		return "1 stream"
	}
	return fmt.Sprintf("%d streams", n)
}
