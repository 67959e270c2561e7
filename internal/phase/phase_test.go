package phase

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestReportKeepsAllText(t *testing.T) {
	a, b := errors.New("a"), errors.New("b")
	for want, err := range map[string]error{
		"[load_config] a\n[validate_config] b\n": errors.Join(errors.Join(Load.In(a), Validate.In(b))),
		"[load_config] a; b\n":                   Load.In(errors.Join(a, b)),
		"mainstem: a\nmainstem: b\n":             fmt.Errorf("%w", errors.Join(a, b)),
		"mainstem: copy: a; b; try again\n":      fmt.Errorf("copy: %w; try again", errors.Join(a, b)),
		"mainstem: a because b\n":                errors.Join(fmt.Errorf("%w because %w", a, b)),
	} {
		var got strings.Builder
		if Report(&got, err); got.String() != want {
			t.Fatalf("got %q, want %q", got.String(), want)
		}
	}
}
