// Package body receives the bodies of requests within the limits for their size, their memory and their time.
package body

import (
	"bytes"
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
	Data   []byte
	buffer *buffer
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
	if received, ok := r.Body.(*Received); ok && !isGzip {
		return received.claim(r, permit)
	}
	timed, canStall := r.Body.(*timedBody)
	if canStall {
		permit.RequestMemory.BeginTransfer(timed)
	}
	permit.BeginBody(windowOf(r))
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
	if err != nil || len(b.Data) == 0 && b.buffer.previous == nil {
		rd.Recycle(&b)
		return b, err
	}
	return rd.join(b), nil
}

// Received is a body that is already in memory. Reader.Read returns it without a copy.
type Received struct {
	bytes.Reader
	data []byte
}

// Reset replaces the body. Its user can change data, and the rest of its capacity.
func (b *Received) Reset(data []byte) {
	b.data = data
	b.Reader.Reset(data)
}

// Close implements io.Closer.
func (*Received) Close() error { return nil }

func (b *Received) claim(r *http.Request, permit *admit.Permit) (Body, error) {
	if err := permit.GrowBody(r.Context(), int64(len(b.data)), 0); err != nil {
		return Body{}, err
	}
	if permit.EndBody(0) && stall.HasLeft(r) {
		return Body{}, problem.BodyIncomplete
	}
	return Body{Data: b.data}, nil
}

// windowOf returns how many unread bytes the connection of a request accepts with HTTP/2, or else 0.
func windowOf(r *http.Request) int64 {
	if r.ProtoMajor < 2 {
		return 0
	}
	const defaultBytes = 1 << 20 // of net/http
	if server, ok := r.Context().Value(http.ServerContextKey).(*http.Server); ok && server.HTTP2 != nil {
		return max(int64(server.HTTP2.MaxReceiveBufferPerConnection), defaultBytes)
	}
	return defaultBytes
}

// Recycle makes the buffer of a body available to other requests, and empties b.
func (rd *Reader) Recycle(b *Body) {
	rd.buffers.put(b.buffer)
	*b = Body{}
}

// copy reads length bytes, or up to BytesMax if length is -1. It claims one block at a time, so a body counts with what has
// arrived. The result has all blocks, also after an error, and Data is the content of the last one.
func (rd *Reader) copy(
	ctx context.Context, from io.Reader, length int64, permit *admit.Permit, onProgress func(),
) (b Body, err error) {
	for received := int64(0); received != length; {
		if len(b.Data) == cap(b.Data) {
			// One byte more than the limit shows that the body is too long.
			size, rest := min(max(received, blockBytesMin), blockBytesMax, rd.BytesMax+1-received), int64(admit.UnknownRest)
			if length >= 0 {
				size = min(size, length-received)
				rest = length - received - size
			}
			if err := permit.GrowBody(ctx, size, rest); err != nil {
				return b, err
			}
			block := rd.buffers.get(size)
			block.previous = b.buffer
			b = Body{Data: block.b[:0:size], buffer: block}
		}
		n, err := from.Read(b.Data[len(b.Data):cap(b.Data)])
		b.Data = b.Data[:len(b.Data)+n]
		received += int64(n)
		permit.RequestMemory.Transferred(n)
		switch {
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
	return b, nil
}

// join replaces the blocks of a body with one buffer.
func (rd *Reader) join(blocks Body) Body {
	last := blocks.buffer
	if last.previous == nil {
		return Body{Data: last.b[:len(blocks.Data)], buffer: last}
	}
	start := 0 // of the block that is copied next
	for b := last.previous; b != nil; b = b.previous {
		start += len(b.b)
	}
	whole := rd.buffers.get(int64(start + len(blocks.Data)))
	data := append(whole.b[:start], blocks.Data...)
	for b := last.previous; b != nil; b = b.previous {
		start -= len(b.b)
		copy(data[start:], b.b)
	}
	rd.buffers.put(last)
	return Body{Data: data, buffer: whole}
}

func readError(err error) error {
	var netErr net.Error
	if errors.As(err, &netErr) && netErr.Timeout() {
		return problem.BodyTimeout
	}
	return problem.BodyIncomplete
}
