package settings

import "testing"

func TestANodeWithCredentialsNeedsAJoinTokenForMembers(t *testing.T) {
	key := []string{"DS_AUTH__API_KEY=0123456789abcdef0123456789abcdef"}
	for _, flag := range []string{"--join=127.0.0.1:4449", "--bootstrap-expect=3"} {
		_, err := loadServe(t, []string{flag}, key)
		wantError(t, err, "admits members only with a join token", "mainstem cluster new-token")
		if l, err := loadServe(t, []string{flag, "--join-token-file=token"}, key); err != nil || l.RefusesPeers() != nil {
			t.Errorf("%s with a join token: got %v and %v", flag, err, l.RefusesPeers())
		}
	}
	if l, err := loadServe(t, nil, key); err != nil || l.RefusesPeers() == nil {
		t.Errorf("a single node: got %v, want it to start and to refuse other nodes", err)
	}
}
