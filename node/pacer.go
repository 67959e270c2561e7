package node

import (
	"context"
	"time"

	"mainstem/internal/tasks"
)

// idleShare limits a rest to this fraction of the time without activity. A deadline thus passes at most a quarter late.
const idleShare = 4

// pacer lets a periodic task sleep while the node is idle. Only one goroutine calls rest.
type pacer struct {
	restMax  time.Duration // for changes that call no wake, such as the writes of another process
	woken    tasks.Trigger
	activeAt time.Time
}

func newPacer(restMax time.Duration) *pacer {
	return &pacer{restMax: restMax, woken: tasks.NewTrigger(), activeAt: time.Now()}
}

// wake reports activity. It does not block.
func (p *pacer) wake() { p.woken.Request() }

// rest waits for pause. On an idle node, it then waits for wake.
func (p *pacer) rest(ctx context.Context, pause time.Duration) error {
	if err := tasks.Sleep(ctx, pause); err != nil {
		return err
	}
	select {
	case <-p.woken:
		p.activeAt = time.Now()
	case <-time.After(min(time.Since(p.activeAt)/idleShare, p.restMax) - pause):
	case <-ctx.Done():
	}
	return context.Cause(ctx)
}

// pacers belong to the tasks that watch the disk. Each commit and each change of the disk level wakes them.
type pacers struct{ disk, upkeep, rounds *pacer }

func newPacers() pacers {
	return pacers{disk: newPacer(2 * time.Second), upkeep: newPacer(15 * time.Second), rounds: newPacer(15 * time.Second)}
}

func (p pacers) wake() {
	p.disk.wake()
	p.upkeep.wake()
	p.rounds.wake()
}
