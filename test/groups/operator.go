package groups

import (
	"context"
	"fmt"
	"net/http"
	"strings"
)

// outerFolder returns the folder whose streams join and leave the subscription. Their cursors do not last, so the history omits them.
func (l *Load) outerFolder() string { return l.cfg.Name + "-outer" }

// changePatterns widens the subscription, adds an exclusion, and narrows it again, until ctx ends. The workers keep their first pattern.
func (c client) changePatterns(ctx context.Context) {
	lists := []string{`["%s/*","%s/*"]`, `["%s/*","%s/*"],"exclude":["%[2]s/0"]`, `["%[1]s/*"]`}
	for next := 0; c.pause(ctx, 20*c.cfg.Pause); {
		body := fmt.Sprintf(`{"patterns":`+lists[next%len(lists)]+`,"from":%[3]q,"drop_cursors":true}`,
			c.cfg.Name, c.outerFolder(), []string{"start", "now"}[c.random.IntN(2)])
		switch reply := c.cfg.Send(c.random, http.MethodPost, c.subscription()+"/patterns", nil, body); {
		case reply.Status == http.StatusNoContent:
			next++
			c.record(func(h *history) { h.report.PatternChanges++ })
		case reply.Status == http.StatusBadRequest && !strings.Contains(reply.Body, "try again later"):
			c.errorf("the patterns %s were rejected: %s", body, reply.Body)
		}
	}
}
