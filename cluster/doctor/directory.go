package doctor

import (
	"fmt"
	"strings"

	"github.com/HdrHistogram/hdrhistogram-go"

	"mainstem/internal/shell"
)

// Free space in percent of the disk.
const (
	freeWarning  = 10
	freeCritical = 3
)

// Directory is the input from a data directory on this machine.
type Directory struct {
	Path        string
	Err         error  // why the directory could not be examined
	Free, Total uint64 // bytes
	Damage      error
	Quarantines []string                // names of the subdirectories with old data
	Fsync       *hdrhistogram.Histogram // durations of writes in microseconds; nil if there was no space to measure them
}

func directoryChecks() []check {
	return []check{
		{name: "data directory", run: checkDirectories,
			risk: "a node needs free disk space, and it acknowledges writes only as fast as its disk"},
	}
}

func checkDirectories(x Examination) (results []result) {
	for _, d := range x.Directories {
		if d.Err != nil {
			results = append(results, critical("", "%s could not be examined: %v", d.Path, d.Err).
				withFix("check the path, and run this command as the user that runs the node"))
			continue
		}
		if d.Damage != nil {
			results = append(results, critical("", "%s: %v", d.Path, d.Damage).
				withFix("%s", resyncFix(shell.Quote(d.Path))))
		}
		free := 100 * d.Free / max(1, d.Total)
		r := okay("%s: %d%% of the disk is free", d.Path, free).withFix("free disk space, or enlarge the volume")
		if len(d.Quarantines) > 0 { // no warning, because the operator may need them for a while
			r.message += fmt.Sprintf("; no erase reaches the old data in %s, so remove it when the node has caught up",
				strings.Join(d.Quarantines, ", "))
		}
		switch {
		case free < freeCritical:
			r.level = Critical
		case free < freeWarning:
			r.level = Warning
		}
		results = append(results, r)
		if d.Fsync != nil {
			level, text := RateFsync(d.Fsync)
			results = append(results, result{level: level, message: fmt.Sprintf("%s: the disk is %s", d.Path, text),
				fix: "move the data directory to a faster disk"})
		}
	}
	return results
}
