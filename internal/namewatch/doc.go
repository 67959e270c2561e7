// Package namewatch tells readers which names with a prefix have changed.
//
// The writer walks a radix tree along the name, and adds the name to one set for each prefix on
// this path. Its work depends neither on other prefixes nor on the number of readers of a prefix,
// and it never waits for a reader. The readers distribute the names among themselves.
package namewatch
