// Package vitals shows operators who uses a node, why it refuses requests, and which of its work is late.
//
//	use of a Limit ─────┐          ┌▶ metrics ─────▶ alerts, dashboard
//	backlog of a Task ──┴▶ Monitor ┴▶ conditions ──▶ log, status, console, doctor
//	                          │
//	request, refusal ─────────┴▶ Top ──────────▶ top, overview, console, doctor
//
// table.go lists the limits and the tasks. The part that owns one of them passes a function to the Monitor of its node.
package vitals
