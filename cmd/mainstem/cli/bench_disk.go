package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"github.com/spf13/cobra"

	"mainstem/cluster/doctor"
	"mainstem/storage/raftlog"
)

const (
	diskTestDuration   = 10 * time.Second
	diskTestEntryBytes = 4 << 10 // a small entry of the Raft log
	diskTestBytes      = 64 << 20
)

func benchDiskCommand() *cobra.Command {
	duration := diskTestDuration
	cmd := &cobra.Command{
		Use:   "disk DIRECTORY",
		Short: "Measure a disk's fsync latency",
		Long: "Measure how fast a disk stores small writes. The command writes to a temporary file as the Raft log " +
			"does, and waits until each write is on the disk (fdatasync). An append in a cluster waits for two such " +
			"writes: that of the leader and that of a follower. Use the disk of the data directory while no node " +
			"runs.\n\n" +
			"The exit code is 1 if the disk is too slow.",
		Example:    "  mainstem bench disk /var/lib/mainstem",
		SuggestFor: []string{"fsync"},
		Args:       argCount(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if duration < time.Second || duration > time.Hour {
				return fmt.Errorf("--duration %s: use 1s to 1h", duration)
			}
			latencies, err := measureDisk(cmd.Context(), args[0], duration)
			if err != nil {
				return fmt.Errorf("measure %s: %w", args[0], err)
			}
			level, rating := doctor.RateFsync(latencies)
			text := formatLatencies(latencies)
			if level == doctor.Critical {
				err = errors.New("the disk is " + rating)
			} else {
				text += "\nThe disk is " + rating + "."
			}
			return errors.Join(err, PrintResult(cmd, map[string]any{
				"writes": latencies.TotalCount(), "write_bytes": diskTestEntryBytes, "ok": err == nil, "rating": rating,
				"latency_microseconds": map[string]int64{"p50": latencies.ValueAtQuantile(50), "p90": latencies.ValueAtQuantile(90),
					"p99": latencies.ValueAtQuantile(99), "p999": latencies.ValueAtQuantile(99.9), "max": latencies.Max()},
			}, text))
		},
	}
	cmd.Flags().DurationVar(&duration, "duration", duration, "duration of the measurement, from 1s to 1h")
	AddJSONFlag(cmd)
	return cmd
}

// measureDisk returns the latencies of small writes in microseconds. Like the Raft log, it
// overwrites blocks that are already allocated. It removes its file at the end.
func measureDisk(ctx context.Context, dir string, d time.Duration) (latencies *hdrhistogram.Histogram, err error) {
	f, err := os.CreateTemp(dir, "disk-test-*")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()
	if err := allocate(f); err != nil {
		return nil, err
	}
	latencies = hdrhistogram.New(1, doctor.FsyncMax.Microseconds(), 3)
	entry := make([]byte, diskTestEntryBytes)
	offset, end := int64(0), time.Now().Add(d)
	for time.Now().Before(end) && ctx.Err() == nil {
		start := time.Now()
		entry[0]++
		if _, err := f.WriteAt(entry, offset); err != nil {
			return nil, err
		}
		if err := raftlog.SyncData(f); err != nil {
			return nil, err
		}
		if err := latencies.RecordValue(min(time.Since(start), doctor.FsyncMax).Microseconds()); err != nil {
			return nil, err
		}
		offset = (offset + diskTestEntryBytes) % diskTestBytes
	}
	if latencies.TotalCount() == 0 {
		return nil, errors.New("the measurement ended before the first write")
	}
	return latencies, nil
}

func allocate(f *os.File) error {
	zeroes := make([]byte, 1<<20)
	for offset := int64(0); offset < diskTestBytes; offset += int64(len(zeroes)) {
		if _, err := f.WriteAt(zeroes, offset); err != nil {
			return err
		}
	}
	return f.Sync()
}

func formatLatencies(h *hdrhistogram.Histogram) string {
	at := func(percentile float64) time.Duration {
		return time.Duration(h.ValueAtQuantile(percentile)) * time.Microsecond
	}
	return fmt.Sprintf("%d writes of %d bytes; latency: 50 %% %s, 90 %% %s, 99 %% %s, 99.9 %% %s, maximum %s",
		h.TotalCount(), diskTestEntryBytes, at(50), at(90), at(99), at(99.9), time.Duration(h.Max())*time.Microsecond)
}
