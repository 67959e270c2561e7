package subs

import (
	"encoding/binary"
	"time"

	"mainstem/stream"
)

// Each replica decodes a lease for nearly every message that consumers get, so a Fetch, its outcome and its worker have a binary
// form beside JSON. One method for each type lists the fields for both directions. A new field needs a new version.

// binaryVersion is the first byte of a result or a worker in this form.
const binaryVersion = 2

func (c *Fetch) code(k *coder) {
	k.text(&c.Worker)
	numbers(k, &c.Number, &c.Seq, &c.Generation)
	numbers(k, &c.StreamsMax)
	k.flags(&c.IsExclusive, &c.Stop, &c.HasYielded)
	list(k, &c.Acks, (*LeaseAck).code)
}

func (a *LeaseAck) code(k *coder) {
	a.Lease.code(k)
	numbers(k, &a.To.Incarnation, &a.To.Pos, &a.Done)
	numbers(k, &a.RetryAfter)
	k.text(&a.Error)
	k.flags(&a.Keep)
}

func (l *Lease) code(k *coder) {
	k.text((*string)(&l.Stream))
	numbers(k, &l.Token)
}

// code has the fields that a Fetch sets.
func (o *Outcome) code(k *coder) {
	numbers(k, &o.Number, &o.Version, &o.Revocations)
	numbers(k, &o.LeaseTTL)
	k.flags(&o.Pending, &o.IsPaused)
	list(k, &o.Grants, (*Grant).code)
	list(k, &o.Revoked, func(token *uint64, k *coder) { numbers(k, token) })
}

func (g *Grant) code(k *coder) {
	g.Lease.code(k)
	numbers(k, &g.From.Incarnation, &g.From.Pos, &g.To.Incarnation, &g.To.Pos, &g.Done, &g.Attempts, &g.Crashes)
	k.flags(&g.IsSingle, &g.Closed, &g.Trimmed)
}

func (w *Worker) code(k *coder) {
	k.text(&w.Name)
	numbers(k, &w.Seq, &w.Failures, &w.Repeats, &w.ProbesAfter)
	numbers(k, &w.ActiveAt, &w.DeadlineAt, &w.TriedAt, &w.DrainUntil, &w.RunningSince)
	k.flags(&w.IsExclusive, &w.IsStopping, &w.HasSuspect)
	list(k, &w.FailedStreams, func(name *stream.Name, k *coder) { k.text((*string)(name)) })
	list(k, &w.Leases, (*Lease).code)
}

func appendBinary(b []byte, code func(*coder)) []byte {
	k := coder{b: b}
	code(&k)
	return k.b
}

func decodeBinary(b []byte, code func(*coder)) error {
	k := coder{b: b, isReading: true}
	if code(&k); k.hasFailed || len(k.b) > 0 {
		return errMalformed
	}
	return nil
}

// coder appends values to b, or takes them from it. It changes them only when it reads, because a stored Worker is shared.
type coder struct {
	b                    []byte
	isReading, hasFailed bool
}

// number returns n, or the next number if it reads. A number above limit is a failure.
func (k *coder) number(n, limit uint64) uint64 {
	if !k.isReading {
		k.b = binary.AppendUvarint(k.b, n)
		return n
	}
	n, size := binary.Uvarint(k.b)
	if size <= 0 || n > limit {
		k.b, k.hasFailed = nil, true
		return 0
	}
	k.b = k.b[size:]
	return n
}

// length is number for a count of elements. At least one byte for each follows it.
func (k *coder) length(n int) int {
	n = int(k.number(uint64(n), uint64(len(k.b))))
	if k.isReading && n > len(k.b) {
		k.b, k.hasFailed = nil, true
		return 0
	}
	return n
}

func numbers[T uint64 | int | stream.Time | time.Duration](k *coder, fields ...*T) {
	for _, field := range fields {
		if n := k.number(uint64(*field), ^uint64(0)); k.isReading {
			*field = T(n)
		}
	}
}

func (k *coder) flags(fields ...*bool) {
	var bits uint64
	for i, field := range fields {
		bits |= uint64(flagIf(*field, 1<<i))
	}
	bits = k.number(bits, 1<<len(fields)-1)
	for i := 0; k.isReading && i < len(fields); i++ {
		*fields[i] = bits&(1<<i) != 0
	}
}

func (k *coder) text(s *string) {
	if n := k.length(len(*s)); k.isReading {
		*s, k.b = string(k.b[:n]), k.b[n:]
	} else {
		k.b = append(k.b, *s...)
	}
}

func list[T any](k *coder, elements *[]T, code func(*T, *coder)) {
	if n := k.length(len(*elements)); k.isReading && n > 0 {
		*elements = make([]T, n)
	}
	for i := range *elements {
		code(&(*elements)[i], k)
	}
}
