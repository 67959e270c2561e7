package settings

import (
	"errors"
	"net/url"
	"slices"
	"strings"
)

func tierSettings(c *Config) []setting {
	return []setting{
		{key: "tier.url", flag: "tier-url",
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
		*field = s
		return nil
	}}
}
