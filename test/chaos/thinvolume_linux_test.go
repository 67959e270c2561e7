package chaos

import (
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"mainstem/test/harness"
)

// thinNode is a node on a thin volume, with one stream.
type thinNode struct {
	*harness.Node
	t            *testing.T
	rand         *rand.Rand
	pool, disk   *harness.Disk
	acknowledged string
}

var binaryType = harness.Headers("Content-Type", "application/octet-stream")

func startThinNode(t *testing.T, p plan) *thinNode {
	dir := harness.Dir(t)
	n := &thinNode{t: t, rand: p.rand, pool: harness.NewDisk(t, dir, "pool", 160)}
	n.disk = harness.NewThinDisk(t, n.pool, "volume", 120)
	n.Node = harness.NewNode(t, dir, "a")
	n.Dir, n.Args = filepath.Join(n.disk.Mount, "data"), []string{"--ballast-bytes", "1MiB"}
	n.start()
	if a, err := n.Client().Create("s", binaryType, ""); err != nil || a.Status != 201 {
		t.Fatalf("create: %s, %v", a, err)
	}
	return n
}

func (n *thinNode) start() {
	n.Start()
	n.WaitReady()
}

// add appends random bytes, and returns them if they are not acknowledged.
func (n *thinNode) add(bytesMax int) (unknown string) {
	b := make([]byte, 1+n.rand.IntN(bytesMax))
	for i := range b {
		b[i] = byte(n.rand.Uint32())
	}
	if a, err := n.Client().Append("s", binaryType, string(b)); err != nil || a.Status != 204 {
		return string(b)
	}
	n.acknowledged += string(b)
	return ""
}

// check reads the stream. It can end with an append whose result is unknown, which must then stay.
func (n *thinNode) check(unknown string) {
	n.t.Helper()
	got := ""
	for offset, isEnd := "-1", false; !isEnd; {
		a, err := n.Client().Get("/v1/stream/s?offset="+offset, nil)
		if err != nil || a.Status != 200 {
			n.t.Fatalf("read: %s, %v", a, err)
		}
		got, offset, isEnd = got+string(a.Body), a.Header.Get("Stream-Next-Offset"), a.Header.Get("Stream-Up-To-Date") != ""
	}
	if got != n.acknowledged && got != n.acknowledged+unknown {
		n.t.Fatalf("got %d bytes, which are not the %d acknowledged ones", len(got), len(n.acknowledged))
	}
	n.acknowledged = got
}

// dropPages drops each cached page of the data directory with a probability, as the kernel does when it needs memory.
func (n *thinNode) dropPages(probability float64) {
	err := filepath.WalkDir(n.Dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		info, err := f.Stat()
		for at := int64(0); err == nil && probability < 1 && at < info.Size(); at += 64 << 10 {
			if n.rand.Float64() < probability {
				err = unix.Fadvise(int(f.Fd()), at, 64<<10, unix.FADV_DONTNEED)
			}
		}
		if err == nil && probability == 1 {
			err = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
		}
		return err
	})
	if err != nil {
		n.t.Fatal(err)
	}
}

// continueUntilAfterAReboot starts the node, and checks the stream before and after further appends and a reboot.
func (n *thinNode) continueUntilAfterAReboot(unknown string, bytesMax int) {
	n.t.Helper()
	n.start()
	n.dropPages(1)
	n.check(unknown)
	for range 1 + n.rand.IntN(5) {
		if n.add(bytesMax) != "" {
			n.t.Fatalf("an append has failed after the restart:\n%s", n.Log())
		}
	}
	n.Kill()
	n.disk.Unmount()
	n.disk.Remount()
	n.start()
	n.check("")
}

// TestStartAfterAFailedFsyncNeedsNoReboot fails an fsync of small appends, which have prepared zeros, and of large ones.
func TestStartAfterAFailedFsyncNeedsNoReboot(t *testing.T) {
	p := require(t)
	for name, dropped := range map[string]float64{"all pages cached": 0, "some pages dropped": 0.5, "all pages dropped": 1} {
		t.Run(name, func(t *testing.T) {
			n := startThinNode(t, plan{rand: rand.New(rand.NewPCG(p.seed, uint64(2*dropped)))})
			for round := range p.pick(3, 9) {
				bytesMax, unknown := []int{16 << 10, 100 << 10, 1 << 20}[round%3], ""
				n.pool.Fill()
				for unknown == "" {
					unknown = n.add(bytesMax)
				}
				if code := n.Exit(exitWithin); code <= 0 {
					t.Fatalf("the node has ended with the code %d:\n%s", code, n.Log())
				}
				n.pool.Free()
				n.dropPages(dropped)
				n.continueUntilAfterAReboot(unknown, bytesMax)
			}
		})
	}
}

// TestStartReadsFilesWhoseGrowthHasFailed covers the other files that grow in place. The test adds their last write.
func TestStartReadsFilesWhoseGrowthHasFailed(t *testing.T) {
	n := startThinNode(t, require(t))
	n.add(1000)
	n.Kill()
	paths, _ := filepath.Glob(filepath.Join(n.Dir, "database", "*", "MANIFEST-*"))
	if len(paths) == 0 {
		t.Fatal("the database has no MANIFEST")
	}
	paths = append(paths, filepath.Join(filepath.Dir(paths[0]), "PURGE"), filepath.Join(n.Dir, "inventory"))
	if err := os.Truncate(filepath.Join(n.Dir, "inventory"), 0); err != nil {
		t.Fatal(err)
	}
	if err := exec.Command("sync", "--file-system", n.disk.Mount).Run(); err != nil {
		t.Fatal(err)
	}
	n.pool.Fill()
	for _, path := range append([]string{filepath.Join(n.disk.Mount, "rest of the pool")}, paths...) {
		f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
		if err != nil {
			t.Fatal(err)
		}
		for i := 0; err == nil && i < 1000; i++ {
			if _, err = f.Write(make([]byte, 8<<10)); err == nil {
				err = f.Sync()
			}
		}
		if f.Close(); err == nil {
			t.Fatalf("no fsync of %s has failed", path)
		}
	}
	n.pool.Free()
	n.dropPages(1)
	n.continueUntilAfterAReboot("", 1000)
}
