package replica

import (
	"bytes"
	"context"
	"slices"

	"mainstem/httpapi/admit"
	"mainstem/httpapi/problem"
	"mainstem/stream"
)

// ReadChunk reads a chunk of up to limit bytes, or one larger append, and claims its memory. It can wait for the tier.
// permit is nil after the request has returned.
func (r *Replica) ReadChunk(
	ctx context.Context, name stream.Name, from stream.From, limit int, permit *admit.Permit, memory *admit.Memory,
) (stream.Chunk, error) {
	return r.readWithTier(ctx, name, permit, memory, func() (stream.Chunk, error) {
		chunk, err := r.cfg.Database.ReadWithin(name, from, limit, memory) // ReadStored would add a frame; see complete.
		return chunk, r.checked(err)
	})
}

// ReadStored is ReadChunk for a goroutine that must not wait. The error is a *stream.ArchivedChunk if it needs the tier.
func (r *Replica) ReadStored(name stream.Name, from stream.From, limit int, memory *admit.Memory) (stream.Chunk, error) {
	chunk, err := r.cfg.Database.ReadWithin(name, from, limit, memory)
	return chunk, r.checked(err)
}

// ReadAtOnce returns numbered JSON messages as a GET does, for a request that reads many streams. The caller has reserved
// bytesMax. The result is nil if the client must send the GET itself, because the read would fail, exceed bytesMax, or wait
// for the tier or the log.
func (r *Replica) ReadAtOnce(
	name stream.Name, from stream.Offset, limit, bytesMax int, memory *admit.Memory, visit stream.TimeVisitor,
) *stream.Chunk {
	// A reused buffer can have twice the size of its data.
	chunk, err := r.cfg.Database.ReadWithTimes(name, stream.FromOffset(from), limit, fixedMemory(max(2*limit, bytesMax)), visit)
	if err != nil || chunk.Len() > bytesMax || !chunk.ContentType.JSON() || !chunk.FromIndex.IsSet() {
		return nil
	}
	if ttl, isRenewable := chunk.Lifetime.TTL(); chunk.Deadline != 0 {
		if r.LatestLogTime().Add(ttl/4) >= chunk.Deadline || isRenewable && (ttl < shortTTL || !r.ttlRenewals.add(name)) {
			return nil
		}
	}
	if _, err := r.AddStateOffsets(name, &chunk, memory); err != nil {
		return nil
	}
	return &chunk
}

// fixedMemory implements stream.Memory for one allocation of up to this size.
type fixedMemory int

func (m fixedMemory) Reserve(n int) bool { return n <= int(m) }

// readWithTier returns the result of read, after it has loaded the data that is archived. It reads again if a purge can
// have cleared this data meanwhile.
func (r *Replica) readWithTier(
	ctx context.Context, name stream.Name, permit *admit.Permit, memory *admit.Memory, read func() (stream.Chunk, error),
) (stream.Chunk, error) {
	for {
		chunk, err := admit.Do(ctx, permit, admit.Read, read)
		archived, ok := err.(*stream.ArchivedChunk)
		if !ok {
			return chunk, err
		}
		if isValid, err := r.complete(ctx, name, permit, memory, archived, &chunk); isValid || err != nil {
			return chunk, err
		}
	}
}

// complete sets chunk to archived with its missing data, and reports whether no purge can have cleared this data.
//
// It is a function of its own, so that other reads do not need its frame. A frame with copies of a chunk takes about 1 KiB, and
// an idle part of a shared read must stay within a stack of 16 KiB.
func (r *Replica) complete(
	ctx context.Context, name stream.Name, permit *admit.Permit, memory *admit.Memory, archived *stream.ArchivedChunk, chunk *stream.Chunk,
) (isValid bool, err error) {
	first := archived.Missing[0].From
	*chunk, err = archived.Complete(func(span stream.Span) ([]byte, error) {
		return admit.Load(ctx, permit, int64(span.To-span.From), func() ([]byte, error) { return r.loadWithin(ctx, span, memory) })
	})
	if err != nil {
		return false, err
	}
	if !slices.ContainsFunc(chunk.Body, func(b []byte) bool { return bytes.IndexByte(b, 0) >= 0 }) {
		return true, nil
	}
	now, exists, err := r.Info(name)
	return exists && !now.SoftDeleted && now.Incarnation == chunk.Incarnation && now.RecordsStart <= first, err
}

// loadWithin loads a span and reserves its memory. The tier limits the memory of running loads, so a
// span of usual size is reserved after its load. A store that hangs then takes no memory from reads of
// local data. A larger append is reserved before, and the limit can abort its load.
func (r *Replica) loadWithin(ctx context.Context, span stream.Span, c *admit.Memory) ([]byte, error) {
	n := int(span.To - span.From)
	if n <= r.cfg.ChunkBytes {
		data, err := r.cfg.Tier.Load(ctx, span)
		if err == nil && !c.Reserve(len(data)) {
			return nil, problem.ResponseMemory
		}
		return data, err
	}
	if !c.Reserve(n) {
		return nil, problem.ResponseMemory
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c.BeginTransfer(runningLoad(cancel))
	data, err := r.cfg.Tier.Load(ctx, span)
	if !c.EndTransfer() {
		return nil, problem.ResponseMemory
	}
	return data, err
}

// runningLoad implements admit.Transfer for a load from the tier.
type runningLoad context.CancelFunc

func (cancel runningLoad) Abort() { cancel() }
