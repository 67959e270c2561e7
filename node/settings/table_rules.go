package settings

import (
	"errors"
	"fmt"
	"strings"

	"mainstem/auth"
	"mainstem/httpapi"
	"mainstem/stream"
)

const (
	rulesKey  = "streams.rules"
	quotasKey = "streams.quotas"
)

func streamSettings(c *Config) []setting {
	return []setting{
		{key: rulesKey, exampleFile: rulesExample,
			value: tables(&c.HTTP.Rules, ruleColumns, func(r *httpapi.StreamRule) error { return r.Validate() }),
			usage: "[Rules](guides/rules.md) for streams by their names. The first rule that matches gives a new stream " +
				"the values that its request omits. Use the same rules on all nodes."},
		{key: quotasKey, exampleFile: quotasExample,
			value: tables(&c.HTTP.Quotas, quotaColumns, func(q *httpapi.FolderQuota) error { return q.Validate() }),
			usage: "[Quotas](limits.md#quotas) for folders. Each folder has the first quota that matches it. Writes above it " +
				"get status 413. Use the same quotas on all nodes."},
	}
}

func quotaColumns(q *httpapi.FolderQuota) []column {
	return []column{
		{name: "folders", value: text(&q.Folders), required: true,
			usage: "Folders of which each has this quota, such as `users/*/`. `*` stands for one segment."},
		{name: "max_bytes", value: size(&q.BytesMax, 0, stream.IntegerMax),
			usage: "Maximum size of the data and the state of all streams in the folder. 0 means no limit."},
		{name: "max_streams", value: count(&q.StreamsMax, 0, 2_000_000_000),
			usage: "Maximum number of streams in the folder. 0 means no limit."},
	}
}

func ruleColumns(r *httpapi.StreamRule) []column {
	return []column{
		{name: "pattern", value: text(&r.Pattern), required: true,
			usage: "Names to which the rule applies. `*` stands for one segment, and `**` for any number."},
		{name: "ttl", value: durationOrZero(&r.TTL),
			usage: "Time after the last read or write at which the stream is deleted."},
		{name: "ttl_after_close", value: durationOrZero(&r.TTLAfterClose),
			usage: "TTL of the stream after it is closed."},
		{name: "retention_bytes", value: size(&r.RetentionBytes, 0, stream.IntegerMax),
			usage: "Size of the newest data that the stream keeps."},
		{name: "retention_age", value: durationOrZero(&r.RetentionAge),
			usage: "Age at which data is removed from the stream."},
		{name: "create_on_append", value: boolean(&r.CreateOnAppend),
			usage: "The first append creates the stream. It needs the scope create."},
		{name: "wait_for_creation", value: boolean(&r.WaitForCreation),
			usage: "A live read waits for the stream instead of getting status 404."},
	}
}

func (c *Config) validateRules() []error {
	if err := (httpapi.Config{Rules: c.HTTP.Rules}).Validate(); err != nil {
		return []error{fmt.Errorf("%s: %w", rulesKey, errors.Unwrap(err))}
	}
	if err := (httpapi.Config{Quotas: c.HTTP.Quotas}).Validate(); err != nil {
		return []error{fmt.Errorf("%s: %w", quotasKey, errors.Unwrap(err))}
	}
	return nil
}

// quotaNotes warns of valid quotas that probably never apply.
func (c *Config) quotaNotes() (notes []string) {
	for i, q := range c.HTTP.Quotas {
		name := fmt.Sprintf("%s: quota %d (%q)", quotasKey, i+1, q.Folders)
		if warning := auth.PatternWarning(q.Folders + "**"); warning != "" {
			notes = append(notes, name+" may never apply; "+warning)
		}
		if exceeds(q.BytesMax, c.Cluster.Limits.TotalBytes) || exceeds(q.StreamsMax, c.Cluster.CountLimits.Streams) {
			notes = append(notes, name+" is above limits.max_total_bytes or limits.max_streams, so one folder can "+
				"fill the store; lower the quota")
		}
	}
	return notes
}

// ruleNotes warns of valid rules that probably never apply.
func (c *Config) ruleNotes() (notes []string) {
	patterns := make([]stream.Pattern, len(c.HTTP.Rules))
	for i, r := range c.HTTP.Rules {
		patterns[i], _ = stream.ParseCredentialPattern(r.Pattern) // The rules are valid.
		note := func(format string, args ...any) {
			notes = append(notes, fmt.Sprintf("%s: rule %d (%q) ", rulesKey, i+1, r.Pattern)+fmt.Sprintf(format, args...))
		}
		switch base := strings.TrimPrefix(c.HTTP.BasePath, "/") + "/"; {
		case strings.HasPrefix(r.Pattern, "/"), strings.HasPrefix(r.Pattern, base):
			note("looks like a path; a pattern matches the name after /%s", base)
		case strings.HasSuffix(r.Pattern, "/"):
			note("matches only names that end with a slash; add ** for the streams in this folder")
		case strings.TrimSpace(r.Pattern) != r.Pattern:
			note("begins or ends with a space, which is a part of the name")
		case strings.ContainsAny(r.Pattern, "{}"):
			note("matches only names with these braces; claims such as {sub} exist only in grants, so use * in their place")
		case auth.PatternWarning(r.Pattern) != "":
			note("may never apply; %s", auth.PatternWarning(r.Pattern))
		}
		for j, earlier := range patterns[:i] {
			if earlier.Covers(patterns[i]) {
				note("never applies, because rule %d (%q) matches all its streams; move it before that rule",
					j+1, c.HTTP.Rules[j].Pattern)
				break
			}
		}
	}
	return notes
}
