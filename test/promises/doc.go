// Package promises checks the names and the stored data of all releases with today's program, and upgrades under load.
// The comment of TestPromises lists its parts. It needs the flag -e2e.
package promises
