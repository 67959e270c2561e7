// Package doctor finds problems of a cluster. Each finding says what is wrong, why it matters and
// how to fix it.
//
//	conditions, status, settings of a node ─────▶ Member ───────┐
//	space, damage, speed of a data directory ───▶ Directory ────┴▶ Examination.Findings ──▶ []Finding
//
// A node finds its own conditions. The checks add what only a comparison of the nodes or this machine can show.
//
// The package contacts no node and reads no file. The caller collects the input, and the same input
// always gives the same findings. The package must not import HTTP, os, raft or the storage engine.
package doctor
