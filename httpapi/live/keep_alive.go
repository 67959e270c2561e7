package live

import "time"

// A keep-alive repeats the line with which a response begins, and becomes a part of the block of the next event. Each
// client that gets the first event of a response therefore gets that one too. The two usual forms harm common clients:
//
//   - If a comment begins the block, many handwritten parsers skip the event.
//   - If an empty line follows the comment, httpx-sse and many handwritten parsers return an event without data.
var (
	earlyKeepAlive = eventText{text: retryField}
	idleKeepAlive  = eventText{text: []byte(string(retryField) + ":\n")} // Some clients watch for the comment.
)

// earlyKeepAlives are the ages of a response at which it gets one in any case. If a body has neither a length nor chunks,
// Varnish passes on the bytes that it has read together with the header only after its next read (v1f_read in its source).
// The first one thus releases the first events. The second one does so if a busy proxy has read the first one with the header too.
var earlyKeepAlives = [...]time.Duration{50 * time.Millisecond, time.Second}

// keepAlive is the schedule of the writes that prevent proxies from holding back or closing an SSE response.
type keepAlive struct {
	begin   time.Time // of the response
	due     time.Time // of the next write
	isEarly bool      // due is one of earlyKeepAlives
}

func (l *Readers) newKeepAlive(now time.Time) keepAlive {
	k := keepAlive{begin: now}
	k.schedule(now, l.cfg.SSEKeepAlive)
	return k
}

// take returns the text that is due, and schedules the next one.
func (k *keepAlive) take(now time.Time, interval time.Duration) eventText {
	text := idleKeepAlive
	if k.isEarly {
		text = earlyKeepAlive
	}
	k.schedule(now, interval)
	return text
}

// schedule sets the time of the next keep-alive after a write.
func (k *keepAlive) schedule(now time.Time, interval time.Duration) {
	k.due, k.isEarly = now.Add(interval), false
	for _, age := range earlyKeepAlives {
		if at := k.begin.Add(age); at.After(now) && at.Before(k.due) {
			k.due, k.isEarly = at, true
		}
	}
}
