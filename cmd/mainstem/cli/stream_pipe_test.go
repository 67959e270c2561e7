package cli

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
)

func TestASignalJustAfterHalfALineInterruptsThePipe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, signal := context.WithCancel(t.Context())
		p, _, stop := openPipe(ctx, strings.NewReader("whole\nhal"), true)
		defer stop()
		result := make(chan error)
		go func() {
			_, err := io.ReadAll(p)
			result <- err
		}()
		synctest.Wait()
		signal()
		if err := <-result; !errors.Is(err, errInterrupted) {
			t.Fatalf("got %v, want %v", err, errInterrupted)
		}
	})
}
