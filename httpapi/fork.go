package httpapi

import (
	"net/http"
	"strings"

	"mainstem/stream"
)

// parseFork parses the headers of a PUT that creates a fork. It returns nil if the new stream is
// not a fork.
func (s *Server) parseFork(r *http.Request) (*stream.Fork, error) {
	source, isFork, err := singleHeader(r.Header, headerForkedFrom)
	if err != nil {
		return nil, err
	}
	offset, hasOffset, err := singleHeader(r.Header, headerForkOffset)
	if err != nil {
		return nil, err
	}
	subOffset, hasSubOffset, err := singleHeader(r.Header, headerForkSubOffset)
	if err != nil {
		return nil, err
	}
	switch {
	case !isFork && hasOffset:
		return nil, malformed(headerForkOffset, "was sent without Stream-Forked-From", "add the path of the source")
	case !isFork && hasSubOffset:
		return nil, malformed(headerForkSubOffset, "was sent without Stream-Forked-From", "add the path of the source")
	case !isFork:
		return nil, nil
	}
	fork := &stream.Fork{}
	if fork.Source, err = s.parseForkSource(source); err != nil {
		return nil, err
	}
	if hasOffset {
		at, err := stream.ParseOffset(offset)
		if err != nil {
			return nil, &stream.Rejection{Code: stream.InvalidOffset,
				Detail: "Stream-Fork-Offset is malformed; use a Stream-Next-Offset of the source, " +
					"or 0000000000000000_0000000000000000 for its start"}
		}
		fork.Offset = &at
	}
	if hasSubOffset {
		if fork.SubOffset, err = parseSubOffset(subOffset, hasOffset); err != nil {
			return nil, err
		}
	}
	return fork, nil
}

func parseSubOffset(value string, hasOffset bool) (uint64, error) {
	n, ok := stream.ParseInteger(value)
	if !ok || len(value) > 1 && value[0] == '0' {
		return 0, &stream.Rejection{Code: stream.InvalidSubOffset,
			Detail: "Stream-Fork-Sub-Offset is malformed; use a whole number without a sign or leading zeros"}
	}
	if n > 0 && !hasOffset {
		return 0, &stream.Rejection{Code: stream.InvalidSubOffset,
			Detail: "Stream-Fork-Sub-Offset was sent without Stream-Fork-Offset, and nothing follows the tail of " +
				"the source; add the offset"}
	}
	return n, nil
}

// parseForkSource returns the stream with a path on this server. canonicalRequest has already
// replaced aliases and removed the prefix of http.StripPrefix.
func (s *Server) parseForkSource(path string) (stream.Name, error) {
	rest, ok := strings.CutPrefix(path, s.base)
	if !ok {
		return "", malformed(headerForkedFrom, "is not the path of a stream on this server",
			"use the path of the source, for example "+s.base+"my-stream")
	}
	return stream.ParseName(rest)
}

// strippedPrefix returns the part of the path that http.StripPrefix has removed.
func strippedPrefix(r *http.Request) string {
	prefix, ok := strings.CutSuffix(requestPath(r), sentPath(r.URL))
	if !ok {
		return ""
	}
	return prefix
}
