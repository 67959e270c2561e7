package stream

import "time"

// Bounds of Lifetime.ReadMargin. A change of these values requires a new feature level.
const (
	marginTTLMin  = 10 * time.Minute
	marginShare   = 16
	readMarginMax = time.Hour
)

// ReadMargin returns the time that a Touch adds to a long TTL. For this time, the deadline in the log
// covers further reads, so that they need no command and do not depend on the memory of any node.
func (l Lifetime) ReadMargin() time.Duration {
	if ttl, ok := l.TTL(); ok && ttl >= marginTTLMin {
		return min(ttl/marginShare, readMarginMax)
	}
	return 0
}
