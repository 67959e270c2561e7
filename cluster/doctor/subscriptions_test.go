package doctor

import (
	"slices"
	"strings"
	"testing"
)

func TestADeferralIsANoticeWithItsReason(t *testing.T) {
	x := Examination{Members: []Member{{ID: "a"}},
		Failing: &FailingSubscriptions{Total: 1, Deferrals: []SubscriptionDeferral{{ID: "hooks", Streams: 2, Error: "busy\x1b"}}}}
	got := slices.DeleteFunc(x.Findings(), func(f Finding) bool { return f.Check != "subscriptions" })
	const want = `subscription "hooks": The handler has deferred 2 streams because of an error. One reason: "busy\x1b"`
	if len(got) != 1 || !got[0].IsNotice() || got[0].Message != want || !strings.Contains(got[0].Fix, "subscription show") {
		t.Fatalf("got %+v, want the notice %s", got, want)
	}
}
