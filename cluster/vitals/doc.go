// Package vitals shows operators why a node refuses requests, and which of its work is late.
//
//	use of a Limit ─────┐          ┌▶ metrics ─────▶ alerts, dashboard
//	backlog of a Task ──┴▶ Monitor ┴▶ conditions ──▶ log, status, console, doctor
//	                          │
//	refusal of one client ────┴▶ Refusals ─────▶ overview, console, doctor
//
// table.go lists the limits and the tasks. The part that owns one of them passes a function to the Monitor of its node.
package vitals
