package folders

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"

	"mainstem/httpapi/problem"
	"mainstem/stream"
)

const (
	labelFiltersMax = 16
	// pageLabelsBytesMax ends a page early, so that large labels make more pages and not larger ones.
	pageLabelsBytesMax = 2 << 20
)

// labelObject is an object in JSON. A page keeps the compact form, because maps would need ten times its memory.
type labelObject stream.Labels

func (o labelObject) MarshalJSON() ([]byte, error) {
	if o == "" {
		return []byte("{}"), nil
	}
	return json.Marshal(maps.Collect(stream.Labels(o).All()))
}

// jsonBytes estimates the length in JSON.
func (o labelObject) jsonBytes() (n int) {
	for key, value := range stream.Labels(o).All() {
		n += len(key) + len(value) + len(`"":"",`)
		for _, r := range value {
			if r < ' ' || strings.ContainsRune("\"\\<>&\u2028\u2029", r) {
				n += len(`u0000`)
			}
		}
	}
	return n
}

// labelFilter selects the streams that have a key. An empty value stands for each value.
type labelFilter struct {
	key, value string
	lacks      bool // selects the other streams
}

// parseLabelFilters parses the values of the parameter label.
func parseLabelFilters(texts []string) (filters []labelFilter, err error) {
	const parameter = "the parameter label"
	if len(texts) > labelFiltersMax {
		return nil, problem.Invalid(parameter, fmt.Sprintf("occurs more than %d times", labelFiltersMax), "send fewer")
	}
	for _, text := range texts {
		key, value, hasValue := strings.Cut(text, "=")
		switch {
		case !stream.IsLabelKey(key):
			return nil, problem.Invalid(parameter, "has an invalid key", stream.LabelKeyRule)
		case hasValue && value == "":
			return nil, problem.Invalid(parameter, "has an empty value, which no label has", "send KEY=VALUE, or KEY for each value")
		}
		filters = append(filters, labelFilter{key: key, value: value})
	}
	return filters, nil
}

// matchesAll reports whether labels match each filter.
func matchesAll(filters []labelFilter, labels stream.Labels) bool {
	for _, f := range filters {
		value := labels.Get(f.key)
		if has := value != "" && (f.value == "" || f.value == value); has == f.lacks {
			return false
		}
	}
	return true
}
