package overview

import (
	"testing"
	"time"

	"mainstem/cluster/doctor"
	"mainstem/stream"
	"mainstem/stream/subs"
)

func TestOnlyRecentLossesAreListed(t *testing.T) {
	var got doctor.FailingSubscriptions
	add := func(id subs.ID, age time.Duration) {
		addRecentLoss(&got, &subs.Subscription{ID: id, Lost: subs.Loss{Bytes: 1, At: stream.Time(time.Now().Add(-age).UnixMilli())}})
	}
	addRecentLoss(&got, &subs.Subscription{ID: "never"})
	add("old", 25*time.Hour)
	for range failingListedMax + 1 {
		add("recent", 23*time.Hour)
	}
	if got.LossCount != failingListedMax+1 || len(got.Losses) != failingListedMax || got.Losses[0].ID != "recent" {
		t.Fatalf("got %+v, want the first %d of the recent losses", got, failingListedMax)
	}
}
