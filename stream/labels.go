package stream

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

const (
	// LabelsBytesMax limits the labels of a stream. A change requires a new feature level.
	LabelsBytesMax = 1024
	// labelChangeBytesMax lets one change remove all labels and set others.
	labelChangeBytesMax = 2*LabelsBytesMax + 1
	// labelSeparator occurs in no UTF-8 text.
	labelSeparator = "\xff"
)

// Labels are pairs of the form key=value, in the order of their keys and with labelSeparator between them. The length
// is thus that of a query without escapes. In a command, they are a change, in which an empty value removes its key.
type Labels string

// ParseLabels parses a change in the form of a query. The error is a *Rejection.
func ParseLabels(query string) (Labels, error) {
	if len(query) > 3*labelChangeBytesMax { // An escape has three bytes.
		return "", labelsTooLarge()
	}
	values := map[string]string{}
	for pair := range strings.SplitSeq(query, "&") {
		key, value, rej := parseLabel(pair)
		if rej != nil {
			return "", rej
		}
		if _, isRepeated := values[key]; isRepeated {
			return "", malformed("Stream-Labels", "has the key "+key+" twice", "send each key once")
		}
		values[key] = value
	}
	change := labelsOf(values)
	if len(change) > labelChangeBytesMax || len(Labels("").With(change)) > LabelsBytesMax {
		return "", labelsTooLarge()
	}
	return change, nil
}

func parseLabel(pair string) (key, value string, rej *Rejection) {
	key, value, hasValue := strings.Cut(pair, "=")
	key, isKeyDecoded := unescapeQuery(key)
	value, isValueDecoded := unescapeQuery(value)
	switch {
	case !hasValue:
		rej = malformed("Stream-Labels", "has a part without =", "send key=value&key=value, and write & in a value as %26")
	case !isKeyDecoded || !isValueDecoded:
		rej = malformed("Stream-Labels", "has an invalid escape sequence", "write a percent sign as %25")
	case !IsLabelKey(key):
		rej = malformed("Stream-Labels", fmt.Sprintf("has the invalid key %+.70q", key), LabelKeyRule)
	case !utf8.ValidString(value):
		rej = malformed("Stream-Labels", "has a value for "+key+" that is not UTF-8", "write é as %C3%A9")
	}
	return key, value, rej
}

// LabelKeyRule is the correction for an invalid key.
const LabelKeyRule = "use 1 to 64 ASCII letters, digits, dots, hyphens or underscores"

// IsLabelKey reports whether a key is valid. Keys follow the rule for the names of checkpoints.
func IsLabelKey(key string) bool { return isCheckpointName(key) }

func labelsTooLarge() *Rejection {
	return malformed("Stream-Labels", "would give the stream more than 1024 bytes of labels, counted without escapes",
		"nothing was written; shorten a value, or remove a key with an empty value")
}

func labelsOf(values map[string]string) Labels {
	pairs := slices.Sorted(maps.Keys(values))
	for i, key := range pairs {
		pairs[i] = key + "=" + values[key]
	}
	return Labels(strings.Join(pairs, labelSeparator))
}

// All yields the keys in their order, with their values.
func (l Labels) All() iter.Seq2[string, string] {
	return func(yield func(key, value string) bool) {
		for rest := string(l); rest != ""; {
			var pair string
			pair, rest, _ = strings.Cut(rest, labelSeparator)
			if key, value, _ := strings.Cut(pair, "="); !yield(key, value) {
				return
			}
		}
	}
}

// Get returns the value of a key, or "" if there is none.
func (l Labels) Get(key string) string {
	for other, value := range l.All() {
		if other == key {
			return value
		}
	}
	return ""
}

// With returns the labels after a change. The result can exceed LabelsBytesMax.
func (l Labels) With(change Labels) Labels {
	if change == "" {
		return l
	}
	values := maps.Collect(l.All())
	maps.Insert(values, change.All())
	maps.DeleteFunc(values, func(_, value string) bool { return value == "" })
	return labelsOf(values)
}

// Query returns the form that ParseLabels accepts. A space becomes %20, which all decoders of URLs understand.
func (l Labels) Query() string {
	var pairs []string
	for key, value := range l.All() {
		pairs = append(pairs, key+"="+escapeQuery(value))
	}
	return strings.Join(pairs, "&")
}

// escapeQuery and unescapeQuery replace package url, which depends on the network.
func escapeQuery(text string) string {
	const digits = "0123456789ABCDEF"
	var b []byte
	for i := range len(text) {
		if c := text[i]; c == '~' || IsLabelKey(text[i:i+1]) {
			b = append(b, c)
		} else {
			b = append(b, '%', digits[c>>4], digits[c&15])
		}
	}
	return string(b)
}

func unescapeQuery(escaped string) (text string, ok bool) {
	parts := strings.Split(strings.ReplaceAll(escaped, "+", " "), "%")
	b := []byte(parts[0])
	for _, part := range parts[1:] {
		if len(part) < 2 {
			return "", false
		}
		c, err := strconv.ParseUint(part[:2], 16, 8)
		if err != nil {
			return "", false
		}
		b = append(append(b, byte(c)), part[2:]...)
	}
	return string(b), true
}

// isChange reports whether ParseLabels could have returned l.
func (l Labels) isChange() bool {
	parsed, err := ParseLabels(l.Query())
	return err == nil && parsed == l
}

// appendLabels appends the optional field of a command or a state.
func appendLabels(b []byte, l Labels) []byte {
	if l == "" {
		return b
	}
	return appendBytes(append(b, tagLabels), l)
}

func (d *decoder) labels() Labels {
	if !d.hasTag(tagLabels) {
		return ""
	}
	l := Labels(d.string())
	if l == "" {
		d.fail()
	}
	return l
}

// SetLabels changes the labels of a stream, which can be closed, and renews its TTL.
//
// Bound: one state.
type SetLabels struct {
	Name   Name
	Labels Labels
	If     *Precondition // nil for none
}

func (SetLabels) kind() commandKind  { return kindSetLabels }
func (c SetLabels) streamName() Name { return c.Name }

func (d *decision) setLabels(c SetLabels) (Outcome, *Rejection) {
	s, rej := d.matching(c.Name, c.If)
	if rej != nil {
		return Outcome{}, rej
	}
	next := *s
	if rej := next.changeLabels(c.Labels); rej != nil {
		return Outcome{}, rej
	}
	if rej := d.checkTotal(uint64(len(next.Labels)), uint64(len(s.Labels))); rej != nil {
		return Outcome{}, rej
	}
	next.renewDeadline(d.now)
	d.put(c.Name, next)
	return Outcome{Next: next.Tail(), Closed: next.Closed}, nil
}

// changeLabels applies a change. After a rejection, the caller must discard s.
func (s *State) changeLabels(change Labels) *Rejection {
	s.Labels = s.Labels.With(change)
	if len(s.Labels) > LabelsBytesMax {
		return labelsTooLarge()
	}
	return nil
}
