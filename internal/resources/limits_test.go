package resources

import "testing"

func TestConnectionsMaxReservesFilesAndMemory(t *testing.T) {
	for name, c := range map[string]struct {
		limits Limits
		want   int
	}{
		"low limit of files":  {Limits{1024, 0}, 512},
		"high limit of files": {Limits{1 << 20, 0}, 1<<20 - 6<<10},
		"unknown limits":      {Limits{}, 100_000},
		"little memory":       {Limits{1 << 20, 96 << 20}, 512},
		"only memory known":   {Limits{0, 96 << 20}, 512},
	} {
		if got := c.limits.ConnectionsMax(64 << 10); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestTablesFitIntoTheReservedFiles(t *testing.T) {
	for files, want := range map[uint64]int{0: 4096, 1024: 340, 4096: 1364, 1 << 20: 4096} {
		if got := (Limits{Files: files}).TablesMax(); got != want {
			t.Errorf("%d files: got %d tables, want %d", files, got, want)
		}
	}
}

func TestAChosenLimitOfConnectionsLeavesFiles(t *testing.T) {
	for files, want := range map[uint64][2]int{1024: {896, 84}, 20_000: {18_976, 682}} {
		l := Limits{Files: files}
		if got := [2]int{l.SocketsMax(), l.TablesBeside(l.SocketsMax())}; got != want {
			t.Errorf("%d files: got %d sockets and tables, want %d", files, got, want)
		}
	}
}

func TestTheReserveLeavesFilesForTheNode(t *testing.T) {
	for files, want := range map[uint64]int{0: connsDefault, 64: 1, 128: 16, 256: 128, 1024: 512} {
		l := Limits{Files: files}
		if got := l.ConnectionsBeside(l.ConnectionsMax(64<<10), 64); got != want {
			t.Errorf("%d files: got %d connections, want %d", files, got, want)
		}
	}
}
