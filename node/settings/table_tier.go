package settings

import (
	"errors"
	"net/url"
	"slices"
	"strings"
)

func tierSettings(c *Config) []setting {
	return []setting{
		{key: "tier.url", flag: "tier-url", example: "s3://streams/tier?endpoint=https://s3.example",
			value: bucketURL(&c.Tier.URL),
			usage: "Object store for old data: s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, azblob://CONTAINER/PREFIX or " +
				"file:///PATH. All nodes need the same store. Without it, all data stays on the nodes."},
		{key: "tier.local_bytes", flag: "tier-local-bytes", def: "10GiB",
			value: size(&c.Tier.LocalBytes, 1, 1<<50),
			usage: "Amount of data that stays on each node. Older data moves to tier.url. The value of the leader " +
				"applies."},
		{key: "tier.object_bytes", flag: "tier-object-bytes", def: "16MiB",
			value: size(&c.Tier.ObjectBytes, 4<<10, 64<<20),
			usage: "Size at which an object is complete. The leader needs about four times as much memory."},
		{key: "tier.cache_bytes", flag: "tier-cache-bytes", def: "1GiB",
			value: size(&c.Tier.CacheBytes, 1<<20, 1<<40),
			usage: "Disk space for copies of archived data that this node has read."},
		{key: "tier.delete_after", flag: "tier-delete-after", def: "1h",
			value: duration(&c.Tier.DeleteAfter),
			usage: "Time for which an unused object stays in the object store. The value of the leader applies."},
	}
}

// bucketURL accepts the URL of an object store, or "". Its error omits the text, which can have a password.
func bucketURL(field *string) value {
	return value{kind: "URL", set: func(s string) error {
		u, err := url.Parse(s)
		isBucket := err == nil && slices.Contains([]string{"s3", "gs", "azblob"}, u.Scheme) && u.Host != "" &&
			u.User == nil
		if s != "" && !isBucket && (err != nil || !strings.HasPrefix(s, "file:///")) {
			return errors.New("use s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, azblob://CONTAINER/PREFIX or " +
				"file:///PATH, without a user name")
		}
		if canContainSecret(u) {
			return errors.New("the URL can only have the parameters endpoint, region, insecure, addressing_style, sse " +
				"and sse_kms_key_id, and no credentials; set those in the environment: docs/guides/object-stores.md")
		}
		*field = s
		return nil
	}}
}

// canContainSecret reports whether a URL has a part that no store uses. `mainstem config` and the errors of
// a store show accepted URLs.
func canContainSecret(u *url.URL) bool {
	query, err := url.ParseQuery(u.RawQuery)
	for name, values := range query {
		known := []string{"endpoint", "region", "insecure", "addressing_style", "sse", "sse_kms_key_id"}
		if !slices.Contains(known, name) || strings.ContainsAny(strings.Join(values, ""), "@?#=") {
			return true
		}
	}
	// A slash in a password moves the rest of the password to the path.
	return err != nil || u.Fragment != "" || strings.Contains(u.Host, ":")
}
