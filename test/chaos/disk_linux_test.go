package chaos

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"mainstem/test/harness"
)

// TestPowerReturnsBesideAnotherMountNamespace checks the simulated disk itself. A process with its own mount namespace,
// such as a node of TestFailoverNeedsNoDNS, holds a copy of the mounts of all tests that run beside it.
func TestPowerReturnsBesideAnotherMountNamespace(t *testing.T) {
	require(t)
	disk := harness.NewDisk(t, harness.Dir(t), "disk", 16)
	holder, err := startHolder(syscall.CLONE_NEWNS)
	if err != nil {
		t.Fatal(err)
	}
	defer endHolder(holder)

	if err := disk.CutPower(); err != nil {
		t.Fatal(err)
	}
	disk.Unmount()
	disk.Remount()
	if err := os.WriteFile(filepath.Join(disk.Mount, "file"), []byte("x"), 0o600); err != nil {
		t.Fatalf("the disk still has no power: %v", err)
	}
}
