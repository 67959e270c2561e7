package httpapi

import (
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/klauspost/compress"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"mainstem/httpapi/admit"
	"mainstem/httpapi/header"
	"mainstem/stream"
)

const (
	// compressedBytesMin is the smallest chunk that is compressed. A smaller one fits into the ten packets that TCP sends
	// without waiting, so compression would save no round trip, and cost more CPU time than the read itself.
	compressedBytesMin = 14 << 10
	// sampleBytes is the part of a chunk that shows whether it is compressed or encrypted already.
	sampleBytes = 4 << 10
	// zstdWindowBytes limits the memory of a compressor and of the client.
	zstdWindowBytes = 256 << 10
)

// coding is a content coding of HTTP (RFC 9110 §8.4.1).
type coding string

const (
	uncoded    coding = ""
	gzipCoding coding = "gzip"
	zstdCoding coding = "zstd"
)

// codings are those that a client prefers for text and for other data.
type codings struct{ text, binary coding }

func (k codings) of(chunk *stream.Chunk) coding {
	if t := chunk.ContentType; t.JSON() || t.Text() {
		return k.text
	}
	return k.binary
}

// preferredCodings returns the codings with the highest weight in the values of Accept-Encoding. Only gzip is selected
// by "*", because fewer programs decode zstd. Among equal weights, text gets zstd and other data gzip: the official Yjs
// server passes on the header of a browser, and removes Content-Encoding also if its Node.js cannot decode zstd.
func preferredCodings(accepted []string) codings {
	weights := struct{ zstd, gzip, identity, other float64 }{gzip: -1}
	for _, line := range accepted {
		for item := range strings.SplitSeq(strings.ToLower(line), ",") {
			name, parameter, _ := strings.Cut(item, ";")
			switch weight := parseWeight(parameter); strings.TrimSpace(name) {
			case "zstd":
				weights.zstd = weight
			case "gzip", "x-gzip":
				weights.gzip = weight
			case "identity":
				weights.identity = weight
			case "*":
				weights.other = weight
			}
		}
	}
	if weights.gzip < 0 {
		weights.gzip = weights.other
	}
	switch best := max(weights.zstd, weights.gzip); {
	case best == 0 || best < weights.identity:
		return codings{}
	case weights.zstd == weights.gzip:
		return codings{text: zstdCoding, binary: gzipCoding}
	case best == weights.zstd:
		return codings{text: zstdCoding, binary: zstdCoding}
	}
	return codings{text: gzipCoding, binary: gzipCoding}
}

// parseWeight parses a parameter such as q=0.5. An invalid one has the weight 0.
func parseWeight(parameter string) float64 {
	if parameter = strings.TrimSpace(parameter); parameter == "" {
		return 1
	}
	text, isWeight := strings.CutPrefix(parameter, "q=")
	if weight, err := strconv.ParseFloat(text, 64); isWeight && err == nil && weight > 0 {
		return min(weight, 1)
	}
	return 0
}

// etag returns the tag of a response with this coding. That of a compressed one is weak, because
// another version of the compressor can produce other bytes.
func (k coding) etag(uncodedTag string) string {
	if k == uncoded {
		return uncodedTag
	}
	return "W/" + strings.TrimSuffix(uncodedTag, `"`) + ":" + string(k) + `"`
}

// mayCompress reports whether any request can get a chunk compressed. The chunk of a 304 may have no data.
func (s *Server) mayCompress(chunk *stream.Chunk) bool {
	return !s.cfg.DisableCompression && max(uint64(chunk.Len()), chunk.Next.Pos-chunk.From.Pos) >= compressedBytesMin
}

// addVaryEncoding keeps the value in one line, because some caches read only one.
func addVaryEncoding(h http.Header) {
	value := header.AcceptEncoding
	if others := h[header.Vary]; len(others) > 0 {
		value = strings.Join(others, ", ") + ", " + value
	}
	h[header.Vary] = []string{value}
}

// compressChunk returns the compressed body of a chunk. The body then replaces the chunk in memory and
// in the claim of the request. It returns uncoded if compression saves too little or has no memory.
func (r *readRequest) compressChunk(chunk *stream.Chunk) (coding, []byte, error) {
	k := r.tagging.codings.of(chunk)
	if k == uncoded || chunk.Len() < compressedBytesMin || !seemsCompressible(chunk) {
		return uncoded, nil, nil
	}
	s, key := r.server, compressionKeyOf(k, chunk)
	body, found := s.compressed.get(key)
	if !found {
		var err error
		body, err = admit.Do(r.Ctx(), &r.Permit, admit.Compute, func() ([]byte, error) { return r.compressOnce(key, chunk) })
		if err != nil {
			return uncoded, nil, err
		}
	}
	if body == nil || !r.Permit.ResponseMemory.Share(body, cap(body)) {
		return uncoded, nil, nil
	}
	if chunk.Release != nil {
		chunk.Release()
	}
	chunk.Body, chunk.Release = nil, nil
	return k, body, nil
}

// compressOnce returns the compressed body of a chunk, or nil. Another reader can have compressed it while this
// one has waited for a compressor.
// A body stays uncompressed if compression saves less than an eighth.
func (r *readRequest) compressOnce(key compressionKey, chunk *stream.Chunk) ([]byte, error) {
	s := r.server
	if body, found := s.compressed.get(key); found {
		return body, nil
	}
	out := claimedBuffer{memory: &r.Permit.ResponseMemory, bytesMax: chunk.Len() - chunk.Len()/8}
	switch err := s.compressors.compress(key.coding, &out, chunk); {
	case errors.Is(err, stream.ErrNoMemory):
		return nil, nil
	case errors.Is(err, errBufferFull):
		out.b = nil
	case err != nil:
		return nil, err
	}
	s.compressed.add(key, out.b)
	return out.b, nil
}

func seemsCompressible(chunk *stream.Chunk) bool {
	if chunk.ContentType.JSON() {
		return true
	}
	sample := make([]byte, 0, sampleBytes)
	for _, piece := range chunk.Body {
		if sample = append(sample, piece[:min(len(piece), sampleBytes-len(sample))]...); len(sample) == sampleBytes {
			break
		}
	}
	return compress.ShannonEntropyBits(sample) < len(sample)*15/2 || compress.Estimate(sample) > 0.1
}

var errBufferFull = errors.New("httpapi: the buffer is full")

// claimedBuffer reserves memory before it grows.
type claimedBuffer struct {
	b        []byte
	memory   *admit.Memory
	bytesMax int
}

// Write implements io.Writer.
func (w *claimedBuffer) Write(p []byte) (int, error) {
	if n := len(w.b) + len(p); n > cap(w.b) {
		size := min(max(n, 2*cap(w.b)), w.bytesMax)
		if n > size {
			return 0, errBufferFull
		}
		if !w.memory.Reserve(size - cap(w.b)) {
			return 0, stream.ErrNoMemory
		}
		w.b = append(make([]byte, 0, size), w.b...)
	}
	w.b = append(w.b, p...)
	return len(p), nil
}

// compressors keeps the compressors that are not in use. A request uses one only while it computes, and
// never while it waits for its client.
type compressors map[coding]chan compressor

type compressor interface {
	io.WriteCloser
	Reset(io.Writer)
}

func newCompressors() compressors {
	n := admit.ComputeSlots()
	return compressors{gzipCoding: make(chan compressor, n), zstdCoding: make(chan compressor, n)}
}

// take returns an idle compressor, or a new one.
func (p compressors) take(k coding) (compressor, error) {
	select {
	case w := <-p[k]:
		return w, nil
	default:
	}
	if k == gzipCoding {
		return gzip.NewWriterLevel(nil, gzip.BestSpeed)
	}
	return zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
		zstd.WithWindowSize(zstdWindowBytes))
}

// compress writes the compressed body of a chunk to out. The caller holds a slot of admit.Compute, which limits
// the number of compressors.
func (p compressors) compress(k coding, out io.Writer, chunk *stream.Chunk) error {
	w, err := p.take(k)
	if err != nil {
		return err
	}
	defer func() { p[k] <- w }()
	target := &struct{ io.Writer }{out}
	defer func() { target.Writer = nil }() // The idle compressor must not keep the response in memory.
	w.Reset(target)
	if err := writeData(w, chunk.Body, chunk.ContentType.JSON()); err != nil {
		return err
	}
	return w.Close()
}
