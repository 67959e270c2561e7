// Package runs lists and stops the runs of agents for `mainstem runs`.
//
// It is a client of the format that "Attempts" and "Stop a run" in docs/design/chat-format.md describe. Each attempt at
// a run holds a lease stream in a folder. The message of this stream names the stream of the run, which lies below its
// chat.
//
// httpapi/console/static/lib/runs.js does the same for the console.
package runs
