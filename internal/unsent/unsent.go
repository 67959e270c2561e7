// Package unsent makes the progress of an upload visible to the process that sends it.
//
// Only the end of a write shows this progress. Linux accepts up to 4 MiB at once, and the time in which a slow link
// carries them would look like a stall.
package unsent

// BytesMax limits the data in the kernel that waits for a slow link.
const BytesMax = 128 << 10
