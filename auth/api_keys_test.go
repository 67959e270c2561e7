package auth

import (
	"strings"
	"testing"
)

func TestNoPatternPretendsToLimitAnAdministrator(t *testing.T) {
	for streams, isValid := range map[string]bool{"**": true, "a/** **": true, "t/1/**": false, "*": false, "*/**/log": false} {
		_, _, err := NewAPIKey("root", []string{"read", "admin"}, strings.Fields(streams))
		if (err == nil) != isValid {
			t.Errorf("%s: got %v", streams, err)
		}
	}
	_, entry, _ := NewAPIKey("tenant", []string{"admin"}, []string{"**"})
	_, err := OpenAPIKeys(APIKeysConfig{Path: write(t, "keys.toml", strings.Replace(entry, "**", "t/1/**", 1))})
	if err == nil || !strings.Contains(err.Error(), "key 1 (tenant): no pattern can limit") {
		t.Fatalf("got %v, want a refusal of the key file", err)
	}
}
