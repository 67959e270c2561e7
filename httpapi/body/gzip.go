package body

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"

	"github.com/klauspost/compress/gzip"

	"mainstem/httpapi/admit"
	"mainstem/httpapi/problem"
)

// gzipReaderBytes is the memory of a gzip.Reader with its window and its buffer.
const gzipReaderBytes = 64 << 10

// isGzip reports whether the body is compressed with gzip. It rejects all other codings.
func isGzip(w http.ResponseWriter, r *http.Request) (bool, error) {
	values := r.Header["Content-Encoding"]
	if len(values) == 0 {
		return false, nil
	}
	switch encoding := values[0]; {
	case len(values) > 1:
		return false, problem.Invalid("Content-Encoding", "is repeated", "send it once")
	case encoding == "":
		return false, problem.Invalid("Content-Encoding", "is empty", "send a value, or omit the header")
	case strings.EqualFold(encoding, "identity"):
		return false, nil
	case strings.EqualFold(encoding, "gzip") || strings.EqualFold(encoding, "x-gzip"):
		return true, nil
	}
	w.Header().Set("Accept-Encoding", "gzip")
	return false, problem.ContentEncoding
}

// copyGzip is copy for a compressed body. The limit applies to the decoded bytes.
func (rd *Reader) copyGzip(ctx context.Context, from io.Reader, permit *admit.Permit, onProgress func()) (b Body, err error) {
	if err := permit.GrowBody(ctx, gzipReaderBytes, admit.UnknownRest); err != nil {
		return b, err
	}
	// Empty blocks decode to nothing, so the encoded bytes need a limit too. Random data grows a little.
	encoded := encodedBody{from: from, memory: &permit.RequestMemory, left: rd.BytesMax + rd.BytesMax/64 + 1<<10}
	decoded, err := gzip.NewReader(&encoded)
	if err == nil {
		b, err = rd.copy(ctx, decoded, -1, permit, onProgress)
	}
	switch {
	case err == nil:
		return b, nil
	case encoded.left < 0:
		return b, problem.TooLarge(rd.BytesMax)
	case encoded.err != nil:
		return b, readError(encoded.err)
	case decoded == nil || errors.Is(err, problem.BodyIncomplete):
		return b, problem.InvalidGzip
	}
	return b, err
}

// encodedBody limits a body, and distinguishes errors of the connection from those of the decoder.
type encodedBody struct {
	from   io.Reader
	memory *admit.Memory
	left   int64
	err    error
}

// Read implements io.Reader.
func (b *encodedBody) Read(p []byte) (int, error) {
	n, err := b.from.Read(p)
	b.memory.Transferred(n) // The decoder returns nothing until it has 32 KiB.
	if b.left -= int64(n); b.left < 0 {
		return 0, problem.BodyTooLarge
	}
	if !errors.Is(err, io.EOF) {
		b.err = err
	}
	return n, err
}
