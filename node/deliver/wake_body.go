package deliver

import (
	"encoding/json"
	"fmt"
	"net/url"

	"mainstem/stream/subs"
)

// wakeBody is the body of a request to a webhook (§7.1).
type wakeBody struct {
	SubscriptionID string            `json:"subscription_id"`
	WakeID         string            `json:"wake_id"`
	Generation     uint64            `json:"generation"`
	Streams        []subs.StreamBody `json:"streams"`
	CallbackURL    string            `json:"callback_url"`
	CallbackToken  string            `json:"callback_token"`
}

// encodeWake returns the body of a delivery and the tails of the pending streams in it. If the
// receiver responds with done, the cursors move to these tails.
func encodeWake(s *subs.Subscription, links []subs.LinkInfo, token string) (body []byte, tails []subs.Cursor, err error) {
	w := wakeBody{
		SubscriptionID: string(s.ID), WakeID: s.WakeID, Generation: s.Generation,
		Streams:       make([]subs.StreamBody, 0, len(links)),
		CallbackURL:   s.BaseURL + "/__ds/subscriptions/" + url.PathEscape(string(s.ID)) + "/callback",
		CallbackToken: token,
	}
	for _, link := range links {
		w.Streams = append(w.Streams, link.Body())
		if link.IsReady() {
			closed := link.Closed && s.Config.WakeOn != subs.OnAppend
			tails = append(tails, subs.Cursor{Stream: link.Name, Offset: link.Tail, Closed: closed})
		}
	}
	if body, err = json.Marshal(w); err != nil {
		return nil, nil, fmt.Errorf("encode the body of a wake: %w", err)
	}
	return body, tails, nil
}
