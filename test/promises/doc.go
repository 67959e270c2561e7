// Package promises checks that today's program opens the stored data of all releases, and that a cluster of the previous
// release upgrades and rolls back under load. The comment of TestPromises lists its parts.
package promises
