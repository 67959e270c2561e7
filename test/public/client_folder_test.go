package public

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"mainstem/client"
	"mainstem/httpapi"
)

func blockFolder(t *testing.T, c *client.Client, block time.Duration) (last client.FolderDeletion, err error) {
	for step, err := range c.DeleteFolder(t.Context(), "u/", client.DeleteFolderOptions{Block: block}) {
		if err != nil {
			return step, err
		}
		last = step
	}
	return last, nil
}

func TestABlockedFolderRefusesStreamsUntilItIsUnblocked(t *testing.T) {
	c, _ := connect(t, httpapi.Config{}, nil)
	if done, err := blockFolder(t, c, time.Hour); err != nil || done.BlockedUntil.IsZero() {
		t.Fatalf("got %+v, %v", done, err)
	}
	_, _, err := c.Create(t.Context(), "u/a", client.CreateOptions{})
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Reason != "FOLDER_BLOCKED" || !errors.Is(err, client.ErrConflict) {
		t.Fatalf("got %v", err)
	}
	for _, want := range []bool{true, false} {
		if got, err := c.UnblockFolder(t.Context(), "u/"); got != want || err != nil {
			t.Fatalf("got %v, %v, want %v", got, err, want)
		}
	}
	_, _, err = c.Create(t.Context(), "u/a", client.CreateOptions{})
	must(t, err)
}

func TestAMissingBlockIsAnError(t *testing.T) {
	c, _ := connect(t, httpapi.Config{}, func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
		_, _ = w.Write([]byte(`{"deleted":1}`))
	})
	if _, err := blockFolder(t, c, time.Millisecond); err == nil || !strings.Contains(err.Error(), "without a block") {
		t.Errorf("got %v", err)
	}
}
