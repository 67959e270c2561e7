// Package body receives the bodies of requests within the limits for their size, their memory and their time.
package body

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"

	"mainstem/httpapi/admit"
	"mainstem/httpapi/problem"
	"mainstem/httpapi/stall"
)

// Reader reads bodies into buffers that it reuses. It is safe for concurrent use, and must not be copied.
type Reader struct {
	BytesMax int64 // of a decoded body
	buffers  buffers
}

// Body is a decoded body.
type Body struct {
	// Data is valid until Reader.Recycle. The rest of its capacity has room for the comma after a JSON message.
	Data    []byte
	buffer  *buffer
	claimed int64
}

// Read returns the body of r, or an error after at most one byte more than the limit. The request keeps the memory of the
// body until it releases its permit. Read calls onProgress after each part of the body but the last.
func (rd *Reader) Read(w http.ResponseWriter, r *http.Request, permit *admit.Permit, onProgress func()) (Body, error) {
	if r.ContentLength == 0 || r.Body == nil || r.Body == http.NoBody {
		return Body{}, nil
	}
	isGzip, err := isGzip(w, r)
	if err != nil {
		return Body{}, err
	}
	if r.ContentLength > rd.BytesMax && !isGzip {
		return Body{}, problem.TooLarge(rd.BytesMax)
	}
	timed, canStall := r.Body.(*timedBody)
	if canStall {
		permit.RequestMemory.BeginTransfer(timed)
	}
	permit.BeginBody(r.ProtoMajor > 1)
	var b Body
	var decoderBytes int64
	if isGzip {
		decoderBytes = gzipReaderBytes
		b, err = rd.copyGzip(r.Context(), r.Body, permit, onProgress)
	} else {
		b, err = rd.copy(r.Context(), r.Body, r.ContentLength, permit, onProgress)
	}
	if canStall && !permit.RequestMemory.EndTransfer() {
		err = problem.StalledBody
	}
	// Package net/http notices a disconnect only after the body. The append could then follow later ones of its writer.
	if err == nil && permit.EndBody(decoderBytes) && stall.HasLeft(r) {
		err = problem.BodyIncomplete
	}
	if err != nil || len(b.Data) == 0 {
		rd.Recycle(&b)
		return b, err
	}
	b.Data = b.buffer.b[:len(b.Data)]
	return b, nil
}

// Recycle makes the buffer of a body available to other requests, and empties b.
func (rd *Reader) Recycle(b *Body) {
	rd.buffers.put(b.buffer)
	*b = Body{}
}

// copy reads length bytes, or up to BytesMax if length is -1. The buffer grows while the bytes arrive, so that a client
// that announces a large body and sends nothing uses little memory. The body has a buffer also after an error.
func (rd *Reader) copy(
	ctx context.Context, from io.Reader, length int64, permit *admit.Permit, onProgress func(),
) (b Body, err error) {
	for {
		if len(b.Data) == cap(b.Data) {
			if int64(len(b.Data)) == length {
				return b, nil
			}
			if err := rd.grow(ctx, &b, length, permit); err != nil {
				return b, err
			}
		}
		n, err := from.Read(b.Data[len(b.Data):cap(b.Data)])
		b.Data = b.Data[:len(b.Data)+n]
		permit.RequestMemory.Transferred(n)
		switch received := int64(len(b.Data)); {
		case received > rd.BytesMax:
			return b, problem.TooLarge(rd.BytesMax)
		case err == io.EOF && received < length:
			return b, problem.BodyIncomplete
		case err == io.EOF:
			return b, nil
		case err != nil:
			return b, readError(err)
		case n > 0 && received != length:
			onProgress()
		}
	}
}

// grow adds capacity for the next part of a body, and waits for its memory. After the first buffer, a body with a length
// claims all of it at once, so that bodies do not wait for each other with their halves.
func (rd *Reader) grow(ctx context.Context, b *Body, length int64, permit *admit.Permit) error {
	received := int64(len(b.Data))
	size := rd.nextSize(received, length)
	needed := size
	if received > 0 {
		needed = max(size, length)
	}
	if needed > b.claimed {
		claim := permit.ClaimBody
		if length < 0 {
			claim = permit.GrowBody
		}
		if err := claim(ctx, needed-b.claimed); err != nil {
			return err
		}
		b.claimed = needed
	}
	if b.buffer == nil || int64(len(b.buffer.b)) < size {
		larger := rd.buffers.get(size)
		copy(larger.b, b.Data)
		rd.buffers.put(b.buffer)
		b.buffer = larger
	}
	b.Data = b.buffer.b[:received:size]
	return nil
}

// nextSize returns the capacity of a body whose buffer is full.
func (rd *Reader) nextSize(received, length int64) int64 {
	size := max(firstBufferMax, 2*received)
	switch {
	case length < 0:
		return min(size, rd.BytesMax+1) // One byte more shows that the body is too long.
	case length <= 3*received: // A further step would copy the whole body for a small rest.
		return length
	case received > 0:
		size = max(size, secondBufferMax)
	}
	return min(size, length)
}

func readError(err error) error {
	var netErr net.Error
	if errors.As(err, &netErr) && netErr.Timeout() {
		return problem.BodyTimeout
	}
	return problem.BodyIncomplete
}
