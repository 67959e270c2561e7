package live

import (
	"context"

	"mainstem/httpapi/admit"
	"mainstem/httpapi/replica"
	"mainstem/httpapi/request"
	"mainstem/stream"
)

// follower reads one stream for a live reader, and renews its TTL.
//
// A reader that waits for the creation of its stream has the empty stream.Chunk as its position. Its offset is zero,
// which is the start of every stream and which no existing stream returns.
type follower struct {
	replica *replica.Replica
	name    stream.Name
	renewal replica.LiveRenewal
	memory  *admit.Memory // of the current chunk

	// The fan-out has neither of these.
	watch  replica.Watch
	permit *admit.Permit
	// mayLoad is false on a worker of the fan-out, which must wait neither for memory nor for the tier.
	mayLoad bool
}

// newFollower returns a follower for a reader that has seen a state of the stream. The caller closes its watch.
func (l *Readers) newFollower(c *request.Context, name stream.Name, seen *stream.Info) follower {
	r := l.cfg.Replica
	return follower{replica: r, name: name, renewal: r.NewLiveRenewal(seen), watch: r.Watch(name),
		permit: &c.Permit, memory: &c.Permit.ResponseMemory, mayLoad: true}
}

// nextChange returns the channel of the next change. A reader takes it before it reads, so that it misses no change.
func (f *follower) nextChange() (<-chan struct{}, error) {
	changed, err := f.watch.Next()
	if changed != nil {
		err = nil // The read reports a missing stream.
	}
	return changed, err
}

// advance replaces a chunk with the following one. After an error, the chunk keeps the position of the client.
func (f *follower) advance(ctx context.Context, chunk *stream.Chunk, limit int) error {
	next, err := f.readAt(ctx, chunk.Next, limit)
	switch {
	case err == nil:
	case chunk.Next.IsZero() && replica.IsNotFound(err): // The reader still waits for the creation.
		return nil
	default:
		f.memory.Release()
		return err
	}
	if chunk.Lifetime != next.Lifetime { // The stream has another TTL, or was just created.
		f.renewal = f.replica.NewLiveRenewal(&next.Info)
	}
	*chunk = next
	return nil
}

func (f *follower) readAt(ctx context.Context, at stream.Offset, limit int) (stream.Chunk, error) {
	var from stream.From
	if !at.IsZero() {
		from = stream.FromOffset(at)
	}
	if !f.mayLoad {
		return f.replica.ReadStored(f.name, from, limit, f.memory)
	}
	return f.replica.ReadChunk(ctx, f.name, from, limit, f.permit, f.memory)
}
