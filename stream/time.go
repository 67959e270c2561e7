package stream

import (
	"cmp"
	"regexp"
	"strings"
	"time"
)

// TimeExamples names the forms of ParseTime for error messages.
const TimeExamples = "a time with its zone, such as 2030-01-31T12:00:00Z, or a date such as 2030-01-31 (UTC)"

// timeFormat has the groups date, hour and minute, second, fraction, and the hours and minutes of the zone.
var timeFormat = regexp.MustCompile(`^(\d{4}-\d\d-\d\d)` +
	`(?:[T ](\d\d:\d\d)(?::(\d\d)(?:[.,](\d+))?)? ?(?:Z|UTC|([+-](?:[01]\d|2[0-3]))(?::?([0-5]\d))?))?$`)

// ParseTime parses a time of RFC 3339, and the variants that date, git and databases print: a space for the T or
// before the zone, no seconds, a decimal comma, and a zone without a colon or minutes. A date alone is its start in
// UTC. A leap second is the start of the next minute, because the clocks of the nodes have none. A time of day
// needs a zone, because client and server can be in different ones.
// ParseTime also accepts what time.Parse does: an hour with one digit, and a zone with 24 hours or 60 minutes.
func ParseTime(text string) (t time.Time, ok bool) {
	if t, err := time.Parse(time.RFC3339, strings.ToUpper(text)); err == nil {
		return t, true
	}
	return parseWellFormedTime(text)
}

// parseWellFormedTime is ParseTime for the texts that match timeFormat.
func parseWellFormedTime(text string) (t time.Time, ok bool) {
	m := timeFormat.FindStringSubmatch(strings.ToUpper(text))
	if m == nil {
		return t, false
	}
	second, leap := cmp.Or(m[3], "00")+"."+cmp.Or(m[4], "0"), time.Duration(0)
	if m[3] == "60" {
		second, leap = "59", time.Second
	}
	zone := "Z"
	if m[5] != "" {
		zone = m[5] + ":" + cmp.Or(m[6], "00")
	}
	t, err := time.Parse(time.RFC3339, m[1]+"T"+cmp.Or(m[2], "00:00")+":"+second+zone)
	t = t.Add(leap)
	// Leap seconds are at the end of a day in UTC.
	return t, err == nil && t.Year() <= 9999 && (leap == 0 || t.Unix()%(24*60*60) == 0)
}
