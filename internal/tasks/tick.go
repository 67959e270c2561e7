package tasks

import "time"

// NextTick returns a channel that receives a value at the next multiple of interval on the clock. Periodic checks
// that use it run together. To wake an idle process costs more than most checks.
func NextTick(interval time.Duration) <-chan time.Time {
	now := time.Now()
	return time.After(interval - now.Sub(now.Truncate(interval)))
}
