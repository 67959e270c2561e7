package resources

import (
	"errors"
	"fmt"
	"math"
	"os"
	"syscall"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// filesLow is the number of free file descriptors below which a process is short of them, unless that exceeds a tenth.
const filesLow = 256

// CheckOpenFiles returns an error if the process has nearly reached its limit of open files.
func CheckOpenFiles() error {
	limit := openFilesMax()
	file, err := os.Open(os.DevNull)
	switch {
	case errors.Is(err, syscall.EMFILE):
		return fmt.Errorf("all %d descriptors are in use", limit)
	case errors.Is(err, syscall.ENFILE):
		return errors.New("all descriptors of the machine are in use (fs.file-max)")
	case err != nil:
		return nil
	}
	defer file.Close() // only opened
	// A new file gets the lowest free descriptor, so all lower ones are in use.
	if used := max(uint64(file.Fd()), countOpenFiles()); limit > 0 && used >= limit-min(limit/10, filesLow) {
		return fmt.Errorf("%d of %d descriptors are in use", used, limit)
	}
	return nil
}

// countOpenFiles returns 0 on other systems than Linux.
func countOpenFiles() uint64 {
	dir, err := os.Open("/proc/self/fd")
	if err != nil {
		return 0
	}
	defer dir.Close()                                           // only read
	if info, err := dir.Stat(); err == nil && info.Size() > 0 { // From Linux 6.2 on, the size is the count.
		return uint64(info.Size())
	}
	names, _ := dir.Readdirnames(-1) // After an error, the count is too low.
	return uint64(len(names))
}

// Memory returns the bytes that the process holds, and ContainerBytes or a lower limit that its cgroup has got since the start.
func Memory() (used, limit uint64) {
	limit = uint64(ContainerBytes())
	if now, err := memlimit.FromCgroup(); err == nil && now < math.MaxInt64/2 && now < limit {
		limit = now
	}
	return readUsage().held, limit
}
