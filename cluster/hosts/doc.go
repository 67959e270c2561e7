// Package hosts resolves the host names of other nodes, and falls back to their last known addresses while DNS is
// unavailable. Such an address may have passed to another machine, so callers must verify the node that responds there.
package hosts
