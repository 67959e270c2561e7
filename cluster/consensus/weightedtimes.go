package consensus

import "time"

// Writes are summed in buckets, because a disk can make thousands of them between two stalls.
const (
	bucketWidth = 50 * time.Millisecond
	bucketsKept = 64
)

// weightedTimes computes the mean duration of the recent writes, each weighted by its duration. That is the length of the
// write in progress at a random moment. Unlike a median, it shows rare stalls that take most of a writer's time.
type weightedTimes struct {
	buckets [bucketsKept]writeBucket
	newest  int
}

type writeBucket struct {
	began        time.Time // when its first write ended
	longest      time.Duration
	sum, squares float64
}

func (w *weightedTimes) add(now time.Time, took time.Duration) {
	if now.Sub(w.buckets[w.newest].began) >= bucketWidth {
		w.newest = (w.newest + 1) % bucketsKept
		w.buckets[w.newest] = writeBucket{began: now}
	}
	b := &w.buckets[w.newest]
	b.longest = max(b.longest, took)
	b.sum += float64(took)
	b.squares += float64(took) * float64(took)
}

// mean returns 0 without a write in the last period. A stall is recorded only when it ends, so it counts longer by its own
// duration, up to a second period. Otherwise the disk would look fast during the next stall.
func (w *weightedTimes) mean(now time.Time, period time.Duration) time.Duration {
	var sum, squares float64
	for _, b := range w.buckets {
		if now.Sub(b.began) < period+min(b.longest, period) {
			sum, squares = sum+b.sum, squares+b.squares
		}
	}
	if sum == 0 {
		return 0
	}
	return time.Duration(squares / sum)
}
