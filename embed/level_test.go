package embed

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"mainstem/stream"
)

func TestMaxFeatureLevelHoldsTheData(t *testing.T) {
	for level, want := range map[int]byte{stream.OldestPeerFeatureLevel: stream.OldestPeerFeatureLevel, 0: stream.FeatureLevel} {
		n, err := Open(Config{Dir: t.TempDir(), MaxFeatureLevel: level})
		if err != nil {
			t.Fatal(err)
		}
		w := httptest.NewRecorder()
		n.ServeHTTP(w, httptest.NewRequest(http.MethodPut, "http://localhost/v1/stream/a", nil))
		n.node.Machine.WaitCommitted()
		if got := n.node.Engine.Globals().Level; w.Code != http.StatusCreated || got != want {
			t.Errorf("MaxFeatureLevel %d: got status %d and level %d, want level %d", level, w.Code, got, want)
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
