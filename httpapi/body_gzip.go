package httpapi

import (
	"errors"
	"io"
	"strings"

	"github.com/klauspost/compress/gzip"
)

// gzipReaderBytes is the memory of a gzip.Reader with its window and its buffer.
const gzipReaderBytes = 64 << 10

// isGzipBody reports whether the body is compressed with gzip. It rejects all other codings.
func (c *requestContext) isGzipBody() (bool, error) {
	encoding, ok, err := singleHeader(c.Request().Header, headerContentEncoding)
	switch {
	case !ok || strings.EqualFold(encoding, "identity"):
		return false, err
	case strings.EqualFold(encoding, "gzip") || strings.EqualFold(encoding, "x-gzip"):
		return true, nil
	}
	c.Response().Header().Set(headerAcceptEncoding, string(gzipCoding))
	return false, errContentEncoding
}

// copyGzipBody is copyBody for a compressed body. The limit applies to the decoded bytes.
func (c *requestContext) copyGzipBody(from io.Reader, limit int64) ([]byte, error) {
	if !c.requestMemory.claim(gzipReaderBytes) {
		return nil, errRequestMemory
	}
	// Empty blocks decode to nothing, so the encoded bytes need a limit too. Random data grows a little.
	encoded := encodedBody{from: from, left: limit + limit/64 + 1<<10}
	var data []byte
	decoded, err := gzip.NewReader(&encoded)
	if err == nil {
		data, err = c.copyBody(decoded, -1, limit)
	}
	switch {
	case err == nil:
		return data, nil
	case encoded.left < 0:
		return nil, tooLarge(limit, bodyLimitSetting)
	case encoded.err != nil:
		return nil, bodyError(encoded.err)
	case decoded == nil || errors.Is(err, errBodyIncomplete):
		return nil, errInvalidGzip
	}
	return nil, err
}

// encodedBody limits a body, and distinguishes errors of the connection from those of the decoder.
type encodedBody struct {
	from io.Reader
	left int64
	err  error
}

// Read implements io.Reader.
func (b *encodedBody) Read(p []byte) (int, error) {
	n, err := b.from.Read(p)
	if b.left -= int64(n); b.left < 0 {
		return 0, errBufferFull
	}
	if !errors.Is(err, io.EOF) {
		b.err = err
	}
	return n, err
}
