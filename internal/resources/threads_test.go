package resources

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

func TestSpareThreadsExistWhileJobsOccupyAllThreads(t *testing.T) {
	const normal, raised, short, long = 2, 2 + spareThreadCount, spareThreadTime * 3 / 4, 2 * spareThreadTime
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(normal))
	synctest.Test(t, func(t *testing.T) {
		s := &SpareThreads{normal: normal, needed: make(chan struct{}, 1)}
		go s.Run(t.Context())
		for i, step := range []struct {
			delta int
			wait  time.Duration
			want  int
		}{
			{1, short, normal},
			{1, long, raised}, {-1, long, normal}, // a long job
			{1, 0, raised}, {-1, short, raised}, {1, 0, raised}, {-1, short, raised}, // two short jobs
			{-1, short, normal},
		} {
			s.CountJob(step.delta)
			time.Sleep(step.wait)
			synctest.Wait()
			if got := runtime.GOMAXPROCS(0); got != step.want {
				t.Fatalf("step %d: got %d threads, want %d", i, got, step.want)
			}
		}
	})
}

func TestSpareThreadsRespectLimits(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(runtime.NumCPU()))
	if t.Setenv("GOMAXPROCS", "2"); NewSpareThreads() != nil {
		t.Error("got spare threads with the variable GOMAXPROCS")
	}
	if t.Setenv("GOMAXPROCS", ""); NewSpareThreads() == nil {
		t.Error("got no spare threads without a limit")
	}
	if runtime.GOMAXPROCS(1); runtime.NumCPU() > 1 && NewSpareThreads() != nil {
		t.Error("got spare threads with fewer threads than cores")
	}
}
