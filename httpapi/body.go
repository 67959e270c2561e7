package httpapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"mainstem/stream"
)

const bodyLimitSetting = "limits.max_body_bytes"

// readBody returns the body of the request, or an error after at most one byte more than the
// limit. The result is part of a buffer that is reused after recycleBody.
func (c *requestContext) readBody() ([]byte, error) {
	r, s := c.Request(), c.server
	if r.ContentLength == 0 || r.Body == nil || r.Body == http.NoBody {
		return nil, nil
	}
	isGzip, err := c.isGzipBody()
	if err != nil {
		return nil, err
	}
	if r.ContentLength > s.cfg.BodyBytesMax && !isGzip {
		return nil, tooLarge(s.cfg.BodyBytesMax, bodyLimitSetting)
	}
	if r.ContentLength > firstBufferMax && !c.requestMemory.fits(min(r.ContentLength, secondBufferMax)) {
		return nil, errRequestMemory
	}
	body, canStall := r.Body.(*timedBody)
	if canStall {
		c.requestMemory.beginTransfer(body)
	}
	var data []byte
	if isGzip {
		data, err = c.copyGzipBody(r.Body, s.cfg.BodyBytesMax)
	} else {
		data, err = c.copyBody(r.Body, r.ContentLength, s.cfg.BodyBytesMax)
	}
	if canStall && !c.requestMemory.endTransfer() {
		err = errStalledBody
	}
	if c.operation != opShared { // see readParts
		s.metrics.bytesIn.Add(float64(len(data)))
		s.limits.rates.addBytes(c, len(data)-int(max(r.ContentLength, 0)))
	}
	if err == nil && len(data) > 0 {
		data = c.body.b[:len(data)] // The rest of the buffer has room for the comma after a JSON message.
	}
	return data, err
}

// copyBody reads length bytes, or up to limit bytes if length is -1. The buffer grows while the
// bytes arrive, so that a client that announces a large body and sends nothing uses little memory.
func (c *requestContext) copyBody(from io.Reader, length, limit int64) ([]byte, error) {
	bytesMax := length
	if length < 0 {
		bytesMax = limit + 1 // One byte more shows that the body is too long.
	}
	var data []byte
	var renewalDue time.Time
	for {
		if len(data) == cap(data) {
			if int64(len(data)) == length {
				return data, nil
			}
			var err error
			if data, err = c.growBody(data, bytesMax); err != nil {
				return nil, err
			}
		}
		n, err := from.Read(data[len(data):cap(data)])
		data = data[:len(data)+n]
		c.requestMemory.transferred(n)
		switch {
		case int64(len(data)) > limit:
			return nil, tooLarge(limit, bodyLimitSetting)
		case err == io.EOF && int64(len(data)) < length:
			return nil, errBodyIncomplete
		case err == io.EOF:
			return data, nil
		case err != nil:
			return nil, bodyError(err)
		case n > 0 && int64(len(data)) != length:
			renewalDue = c.renewLeaseDuringUpload(renewalDue)
		}
	}
}

// growBody copies data to a larger buffer of at most bytesMax bytes.
func (c *requestContext) growBody(data []byte, bytesMax int64) ([]byte, error) {
	size := int64(firstBufferMax)
	if len(data) > 0 {
		size = max(secondBufferMax, 2*int64(len(data)))
	}
	size = min(size, bytesMax)
	if !c.requestMemory.claim(size - int64(len(data))) {
		return nil, errRequestMemory
	}
	larger := c.server.pools.bodies.get(size)
	n := copy(larger.b, data)
	c.recycleBody()
	c.body = larger
	return larger.b[:n:size], nil
}

// recycleBody makes the buffer of the body available to other requests. The result of readBody must
// not be used afterwards.
func (c *requestContext) recycleBody() {
	c.server.pools.bodies.put(c.body)
	c.body = nil
}

func bodyError(err error) error {
	var netErr net.Error
	if errors.As(err, &netErr) && netErr.Timeout() {
		return errBodyTimeout
	}
	return errBodyIncomplete
}

// frameBody is stream.FrameInPlace with the position of a syntax error in the message. Package stream does not
// report it, because its rejections can be replicated and must be the same in all versions.
func frameBody(t stream.ContentType, body []byte) (stream.Payload, error) {
	p, err := stream.FrameInPlace(t, body)
	if err == nil {
		return p, nil
	}
	var syntax *json.SyntaxError
	if errors.Is(err, &stream.Rejection{Code: stream.InvalidJSON}) &&
		errors.As(json.Unmarshal(body, new(struct{})), &syntax) {
		err = &stream.Rejection{Code: stream.InvalidJSON, Detail: fmt.Sprintf(
			"the body is not valid JSON at byte %d: %v; send one JSON value, or an array of messages",
			syntax.Offset, syntax)}
	}
	return p, err
}
