// Package conditions is the list of all that is wrong with a node at this moment.
//
//	state of a part ──▶ Watch ──┐         ┌▶ log
//	                            ├▶ List ──┼▶ metric ──▶ alert, dashboard
//	failure or success ▶ Report ┘         └▶ reports ──▶ status, console, doctor
//
// A condition cannot stay by mistake. A watched one ends when its function no longer returns it. A reported one ends
// when it is not repeated for Kind.Lasts, or earlier with End.
//
// The files kinds_*.go declare all kinds. docs/conditions.md is generated from them. The package imports no other part of
// the product, so that each part can report.
package conditions
