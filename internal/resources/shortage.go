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

// CheckOpenFiles returns an error if the process has nearly reached its limit of open files. A new file gets the lowest
// free descriptor, so one open replaces a count of all.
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
	if used := uint64(file.Fd()); limit > 0 && used >= limit-min(limit/10, filesLow) {
		return fmt.Errorf("at least %d of %d descriptors are in use", used, limit)
	}
	return nil
}

// Memory returns the bytes that the process holds, and ContainerBytes or a lower limit that its cgroup has got since the start.
func Memory() (used, limit uint64) {
	limit = uint64(ContainerBytes())
	if now, err := memlimit.FromCgroup(); err == nil && now < math.MaxInt64/2 && now < limit {
		limit = now
	}
	return readUsage().held, limit
}
