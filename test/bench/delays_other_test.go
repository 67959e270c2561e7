//go:build !linux

package bench

import "testing"

func delayFsyncs(t *testing.T, _ *delay) { t.Skip("delayed fsyncs need Linux") }

func delayLink(t *testing.T, _ string, _ *delay) string {
	t.Skip("delayed links need Linux")
	return ""
}
