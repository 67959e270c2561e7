package httpapi

import (
	"slices"
	"strconv"
	"strings"

	"mainstem/httpapi/header"
	"mainstem/httpapi/problem"
	"mainstem/stream"
)

// parseMessageIDs parses Stream-Message-Id or Stream-Message-Ids. It returns nil if both are absent.
func parseMessageIDs(h *header.Fields) ([]stream.MessageID, error) {
	one, hasOne, err := h.Single(header.MessageIDField)
	if err != nil {
		return nil, err
	}
	list, hasList, err := h.Single(header.MessageIDsField)
	switch {
	case err != nil || !hasOne && !hasList:
		return nil, err
	case hasOne && hasList:
		return nil, problem.Invalid(header.MessageID, "was sent with "+header.MessageIDs, "send only one of these headers")
	case hasList:
		return stream.ParseMessageIDs(list)
	}
	id, err := stream.ParseMessageID(one)
	return []stream.MessageID{id}, err
}

// refuseMessageIDs is for requests that store data, but would not deduplicate it by these headers.
func refuseMessageIDs(h *header.Fields) error {
	if h[header.MessageIDField] == nil && h[header.MessageIDsField] == nil {
		return nil
	}
	return problem.Invalid("a message ID", "has no effect in this request", "send it with a POST to the stream")
}

// duplicateList returns the value of Stream-Duplicate for an append with count IDs.
func duplicateList(count int, duplicates []byte) string {
	values := make([]string, count)
	for i := range values {
		values[i] = strconv.FormatBool(slices.Contains(duplicates, byte(i)))
	}
	return strings.Join(values, ",")
}
