package conditions

import (
	"fmt"
	"time"
)

// findTime is the time for which a find is a problem. The alerts about damage use the same.
const findTime = time.Hour

// WatchCount derives a condition from the number of finds since the start of the node, for damage whose repair the node
// cannot see. It stands for an hour after the last find, and then becomes Advice. format has the node and the number.
func (l *List) WatchCount(k *Kind, format string, count func() float64) {
	var seen float64
	var foundAt time.Time
	l.Watch(k, func() []Fault {
		if n := count(); n != seen {
			seen, foundAt = n, time.Now()
		}
		if seen == 0 {
			return nil
		}
		f := Fault{Cause: fmt.Sprintf(format, l.cfg.NodeID, seen)}
		if time.Since(foundAt) >= findTime {
			f.Severity = Advice
		}
		return []Fault{f}
	})
}
