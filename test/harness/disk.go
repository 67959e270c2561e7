package harness

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// ioctlShutdown stops a filesystem like a power failure: data that is not on the disk is lost,
	// and later operations fail with EIO.
	ioctlShutdown = 0x8004587d
	// noLogFlush also discards the last transactions of the journal.
	noLogFlush = 2
	// ioctlFreeze blocks all changes of a filesystem until ioctlThaw.
	ioctlFreeze = 0xc0045877
	ioctlThaw   = 0xc0045878

	fullDiskFreeBytes = 256 << 10

	unmountTries = 100
	unmountPause = 20 * time.Millisecond
)

// Disk is an ext4 filesystem in a file. It can simulate a power failure.
type Disk struct {
	Mount string // the directory it is mounted on

	t       testing.TB
	image   string
	mounted bool
}

// NewDisk creates a filesystem of the given size below dir and mounts it. It is unmounted when the
// test ends. NewDisk skips the test if this user cannot mount a file.
func NewDisk(t testing.TB, dir, name string, megabytes int64) *Disk {
	t.Helper()
	return newDisk(t, dir, filepath.Join(dir, name+".disk"), megabytes, func(mkfs, image string) error {
		return run(mkfs, "-q", "-F", "-E", "lazy_itable_init=1,lazy_journal_init=1", image)
	})
}

// NewThinDisk is NewDisk for a volume that takes its blocks from pool when they are first written. While pool is full, an
// fsync of new data fails, although the volume has free space. Its journal and its inodes have their blocks.
func NewThinDisk(t testing.TB, pool *Disk, name string, megabytes int64) *Disk {
	t.Helper()
	mount := filepath.Join(filepath.Dir(pool.Mount), name+".disk") // Remount could not create it in a full pool.
	return newDisk(t, pool.Mount, mount, megabytes, func(mkfs, image string) error {
		return run("env", "UNIX_IO_NOZEROOUT=1", mkfs, "-q", "-F", "-b", "4096", "-N", "1024", "-J", "size=4",
			"-E", "nodiscard,lazy_itable_init=0,lazy_journal_init=0", image)
	})
}

func newDisk(t testing.TB, imageDir, mount string, megabytes int64, format func(mkfs, image string) error) *Disk {
	t.Helper()
	NeedRoot(t)
	if _, err := os.Stat("/dev/loop-control"); err != nil {
		Skip(t, "this machine has no loop devices: %v", err)
	}
	mkfs := Need(t, "mkfs.ext4")
	d := &Disk{t: t, image: filepath.Join(imageDir, filepath.Base(mount)+".img"), Mount: mount}
	f, err := os.Create(d.image)
	if err == nil {
		err = f.Truncate(megabytes << 20)
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	if err := format(mkfs, d.image); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if d.mounted {
			d.Unmount()
		}
	})
	d.Remount()
	return d
}

// Freeze blocks all writes to the disk until Thaw.
func (d *Disk) Freeze() error { return d.control(ioctlFreeze, 0, "freeze") }

// Thaw continues the writes that Freeze blocked.
func (d *Disk) Thaw() error { return d.control(ioctlThaw, 0, "thaw") }

// CutPower simulates a power failure of the disk. Stop or freeze the processes that use the disk first.
// Otherwise the kernel can report success for an fsync that is in progress, although its data is
// lost. With a real power failure, no process sees this.
func (d *Disk) CutPower() error {
	return d.control(ioctlShutdown, noLogFlush, "simulate a power failure of")
}

func (d *Disk) control(request uint, argument int, what string) error {
	f, err := os.Open(d.Mount)
	if err != nil {
		return fmt.Errorf("%s %s: %w", what, d.Mount, err)
	}
	defer f.Close()
	if err := unix.IoctlSetPointerInt(int(f.Fd()), request, argument); err != nil {
		return fmt.Errorf("%s %s: %w", what, d.Mount, err)
	}
	return nil
}

// Used returns the number of used bytes.
func (d *Disk) Used() (int64, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(d.Mount, &s); err != nil {
		return 0, fmt.Errorf("read usage of %s: %w", d.Mount, err)
	}
	return int64(s.Blocks-s.Bfree) * int64(s.Bsize), nil
}

// Space returns the bytes that are available to a node, and the size of the disk.
func (d *Disk) Space() (free, total int64, err error) {
	var s unix.Statfs_t
	if err := unix.Statfs(d.Mount, &s); err != nil {
		return 0, 0, fmt.Errorf("read usage of %s: %w", d.Mount, err)
	}
	return int64(s.Bavail) * int64(s.Bsize), int64(s.Blocks) * int64(s.Bsize), nil
}

// Fill creates a file that uses almost all free space, including the space that is reserved for root.
func (d *Disk) Fill() {
	d.t.Helper()
	f, err := os.Create(d.filler())
	if err != nil {
		d.t.Fatal(err)
	}
	defer f.Close() // Only the size of the file matters.
	var s unix.Statfs_t
	if err := unix.Statfs(d.Mount, &s); err != nil {
		d.t.Fatal(err)
	}
	for size := int64(s.Bfree)*int64(s.Bsize) - fullDiskFreeBytes; size > 0; size -= 1 << 20 {
		if err = allocate(f, size); err == nil {
			return
		}
	}
	d.t.Fatalf("fill %s: %v", d.Mount, err)
}

// Free removes the file of Fill.
func (d *Disk) Free() {
	d.t.Helper()
	if err := os.Remove(d.filler()); err != nil {
		d.t.Fatal(err)
	}
}

func (d *Disk) filler() string { return d.Mount + "/filler" }

// Unmount unmounts the disk, and removes its mount point. No process may use it.
//
// A mount namespace that another test has created in the meantime has a copy of the mount. While that exists, Remount would
// get the old filesystem back, with its page cache and without power. Removing the mount point detaches all copies.
func (d *Disk) Unmount() {
	d.t.Helper()
	var err error
	for range unmountTries {
		if err = run("umount", d.Mount); err == nil {
			d.mounted = false
			if err := os.Remove(d.Mount); err != nil {
				d.t.Error(err)
			}
			return
		}
		time.Sleep(unmountPause) // The kernel may need some time to release the files of a killed process.
	}
	d.t.Errorf("the disk could not be unmounted: %v", err)
}

// Remount mounts the disk again. The kernel then replays its journal.
func (d *Disk) Remount() {
	d.t.Helper()
	if err := os.MkdirAll(d.Mount, 0o700); err != nil {
		d.t.Fatal(err)
	}
	if err := run("mount", "-o", "loop", d.image, d.Mount); err != nil {
		d.t.Fatal(err)
	}
	d.mounted = true
}

func run(program string, args ...string) error {
	out, err := exec.Command(program, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s %s: %w: %s", program, strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}
