package tier

import (
	"errors"
	"strings"
	"testing"

	"mainstem/internal/durable"
)

func TestAnObjectOfANewerFormatIsNotDamaged(t *testing.T) {
	content, err := encodeObject(nil)
	if err != nil {
		t.Fatal(err)
	}
	content[len(content)-1]++
	_, err = ParseObject(content)
	if !errors.Is(err, durable.ErrNewerFormat) || errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), "format 2") {
		t.Fatalf("got %v, want the format", err)
	}
}
