package settings

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"mainstem/httpapi/adminapi/wire"
	"mainstem/internal/bytesize"
	"mainstem/node/deliver"
	"mainstem/storage/datadir"
)

// value parses the text of a setting. The functions below return a value that stores the result in
// a field. If the text is invalid, the field does not change, and the error does not contain the
// name of the setting.
type value struct {
	kind    string // format of the text, for the help and the documentation
	list    bool   // Elements are separated by commas; a repeated flag adds elements, and a file can have an array.
	number  bool   // A file can have a number.
	boolean bool   // A file can have true or false.

	columns []column // of an array of tables

	set func(text string) error
	// convert is set instead of set if the row is another name of a setting. It returns the text
	// for that setting.
	convert func(text string) (string, error)
}

// usualSpelling removes spaces around a text, and replaces a word in capitals or a synonym of true or false. It
// does not change a free text.
func (v value) usualSpelling(text string) string {
	if v.kind == "text" {
		return text
	}
	text = strings.TrimSpace(text)
	words := strings.Split(strings.TrimSuffix(v.kind, ",…"), "|")
	if len(words) == 1 {
		return text
	}
	if v.boolean {
		return cmp.Or(BooleanWord(text), text)
	}
	parts := strings.Split(text, ",")
	for i, part := range parts {
		for _, word := range words {
			if strings.EqualFold(strings.TrimSpace(part), word) {
				parts[i] = word
			}
		}
	}
	return strings.Join(parts, ",")
}

// BooleanWord returns "true" or "false" for the usual spellings of these values, and otherwise "".
func BooleanWord(text string) string {
	switch strings.ToLower(text) {
	case "true", "yes", "on", "1":
		return "true"
	case "false", "no", "off", "0":
		return "false"
	}
	return ""
}

// parsed accepts the texts that parse accepts. kind is their format.
func parsed[T any](field *T, kind string, parse func(string) (T, error)) value {
	return value{kind: kind, set: func(s string) error {
		v, err := parse(s)
		if err == nil {
			*field = v
		}
		return err
	}}
}

// asIs accepts each text.
func asIs(s string) (string, error) { return s, nil }

// oneLine accepts a text without control characters.
func oneLine(s string) (string, error) {
	if strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r == 0x7f }) {
		return "", fmt.Errorf("%q contains a control character", s)
	}
	return s, nil
}

// text accepts one line without control characters.
func text(field *string) value { return parsed(field, "text", oneLine) }

// secretText is like text, but its error does not contain the value.
func secretText(field *string) value {
	return value{kind: "text", set: func(s string) error {
		if text(field).set(s) != nil {
			return errors.New("the secret contains a line break or another control character; " +
				"write it in one line, with the prefix hex: or base64: if it is binary")
		}
		return nil
	}}
}

// boolean accepts true and false.
func boolean(field *bool) value {
	return value{kind: "true|false", boolean: true, set: func(s string) error {
		if s != "true" && s != "false" {
			return fmt.Errorf("%q is neither true nor false", s)
		}
		*field = s == "true"
		return nil
	}}
}

// choice accepts one of several words.
func choice[T ~string](field *T, words ...T) value {
	return parsed(field, join(words, "|"), oneOf(words))
}

func oneOf[T ~string](words []T) func(string) (T, error) {
	return func(s string) (T, error) {
		if !slices.Contains(words, T(s)) {
			return "", fmt.Errorf("%q is not one of %s", s, join(words, ", "))
		}
		return T(s), nil
	}
}

func join[T ~string](words []T, separator string) string {
	texts := make([]string, len(words))
	for i, w := range words {
		texts[i] = string(w)
	}
	return strings.Join(texts, separator)
}

// count accepts a whole number from lo to hi.
func count[T int | uint64](field *T, lo, hi int) value {
	return value{kind: "number", number: true, set: func(s string) error {
		n, err := strconv.Atoi(s)
		if err != nil {
			return fmt.Errorf("%q is not a whole number", s)
		}
		if n < lo || n > hi {
			return fmt.Errorf("%d is not between %d and %d", n, lo, hi)
		}
		*field = T(n)
		return nil
	}}
}

// ratio accepts a number from 0 to 1.
func ratio(field *float64) value {
	return value{kind: "ratio", number: true, set: func(s string) error {
		n, err := strconv.ParseFloat(s, 64)
		if err != nil || !(n >= 0 && n <= 1) { // also rejects NaN
			return fmt.Errorf("%q is not a number between 0 and 1", s)
		}
		*field = n
		return nil
	}}
}

// duration accepts a positive duration as ParseDuration does.
func duration(field *time.Duration) value {
	return value{kind: "duration", set: func(s string) error {
		d, err := ParseDuration(s)
		if err != nil {
			return err
		}
		if d <= 0 {
			return fmt.Errorf("%s is not greater than zero", s)
		}
		*field = d
		return nil
	}}
}

// size accepts a number of bytes from lo to hi, with an optional unit.
func size[T int | int64 | uint64](field *T, lo, hi int64) value {
	return value{kind: "bytes", number: true, set: func(s string) error {
		n, err := bytesize.Parse(s)
		if err != nil {
			return err
		}
		if n < lo || n > hi {
			return fmt.Errorf("%s is not between %s and %s", s, bytesize.Format(lo), bytesize.Format(hi))
		}
		*field = T(n)
		return nil
	}}
}

// watermark accepts an amount of disk space: a size, or a percentage of the disk such as 5%.
func watermark(field *datadir.Watermark) value {
	return value{kind: "bytes or %", set: func(s string) error {
		if number, ok := strings.CutSuffix(s, "%"); ok {
			n, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
			if err != nil || !(n > 0 && n < 100) { // also rejects NaN
				return fmt.Errorf("%q is not between 0%% and 100%%", s)
			}
			*field = datadir.Watermark{Percent: n}
			return nil
		}
		n, err := bytesize.Parse(s)
		if err != nil {
			return err
		}
		if n <= 0 {
			return fmt.Errorf("%s is not greater than zero", s)
		}
		*field = datadir.Watermark{Bytes: n}
		return nil
	}}
}

// address accepts the address of a listener. The host can be empty, and the port can be 0.
func address(field *string) value {
	return parsed(field, "HOST:PORT", func(s string) (string, error) { return s, CheckAddress(s) })
}

// CheckAddress returns an error if s is not HOST:PORT with a numeric port.
func CheckAddress(s string) error {
	_, port, err := net.SplitHostPort(s)
	if err != nil {
		return fmt.Errorf("%q is not HOST:PORT", s)
	}
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		return fmt.Errorf("%q has no port between 0 and 65535", s)
	}
	return nil
}

// webURL accepts an http or https URL.
func webURL(field *string) value {
	return value{kind: "URL", set: func(s string) error {
		u, err := url.Parse(s)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil {
			return fmt.Errorf("%q is not an http or https URL without a user name", shortenURL(s))
		}
		*field = s
		return nil
	}}
}

// publicURL accepts a scheme and a host.
func publicURL(field *string) value {
	return value{kind: "ORIGIN", set: func(s string) error {
		u, err := url.Parse(s)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" ||
			strings.TrimSuffix(s, "/") != u.Scheme+"://"+u.Host {
			return fmt.Errorf("%q is not a scheme and a host such as https://streams.example", shortenURL(s))
		}
		*field = strings.TrimSuffix(s, "/")
		return nil
	}}
}

// shortenURL omits the parts of a malformed URL that can contain a credential.
func shortenURL(s string) string {
	if i := strings.IndexAny(s, "?#"); i >= 0 && strings.Contains(s[i:], "@") {
		return "..."
	} else if i >= 0 {
		s = s[:i+1] + "..."
	}
	if i := strings.LastIndex(s, "@"); i >= 0 {
		s = "..." + s[i:]
	}
	return s
}

// headerName accepts the name of an HTTP header.
func headerName(field *string) value { return parsed(field, "HEADER", parseHeaderName) }

// bearerToken accepts a secret that can be sent in the header Authorization.
func bearerToken(field *string) value {
	return value{kind: "text", set: func(s string) error {
		token, err := wire.ParseToken([]byte(s))
		if err != nil {
			return fmt.Errorf("%w; create a token with `openssl rand -hex 32`", err)
		}
		*field = token
		return nil
	}}
}

// apiKeyBytesMin is the length of the shortest auth.api_key.
const apiKeyBytesMin = 32

// publishedKey is the placeholder of a former install guide.
const publishedKey = "use-a-random-text-in-place-of-this-one"

// apiKey accepts a key that clients can send in a header. Its errors do not contain the key.
func apiKey(field *string) value {
	return value{kind: "key", set: func(s string) error {
		var problem string
		switch {
		case strings.HasPrefix(s, "${") || strings.HasPrefix(s, "$("):
			problem = "is a variable or a command that was not replaced"
		case s == publishedKey:
			problem = "is printed in the manual of version 0.8.0, so everyone knows it"
		case len(s) < apiKeyBytesMin:
			problem = fmt.Sprintf("needs at least %d characters", apiKeyBytesMin)
		case strings.ContainsAny(s[:1], `"'`) && s[len(s)-1] == s[0]:
			return errors.New("the key is in quotation marks; remove them")
		case strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r > '~' }):
			problem = "contains a space, a line break or a character that is not ASCII"
		default:
			*field = s
			return nil
		}
		return fmt.Errorf("the key %s; create one with `openssl rand -hex 32`", problem)
	}}
}

// encryptionKey accepts a key of 32 bytes. Its errors do not contain the key.
func encryptionKey(field *[]byte) value { return parsed(field, "key", deliver.ParseKeyEncryptionKey) }

// durationOrZero accepts a positive duration, or zero.
func durationOrZero(field *time.Duration) value {
	positive := duration(field)
	return value{kind: "duration or 0", set: func(s string) error {
		if d, err := ParseDuration(s); err != nil || d != 0 {
			return positive.set(s)
		}
		*field = 0
		return nil
	}}
}
