package datadir

import "path/filepath"

// Dir is the data directory of a node. Its methods return the paths of the files and directories in
// it.
type Dir string

// Database returns the directory for Config.
func (d Dir) Database() string { return filepath.Join(string(d), "database") }

// Snapshots returns the directory for SnapshotsConfig.
func (d Dir) Snapshots() string { return filepath.Join(string(d), "snapshots") }

// Log returns the directory for raftlog.Config.
func (d Dir) Log() string { return filepath.Join(string(d), "log") }

// Stable returns the directory for raftlog.StableConfig.
func (d Dir) Stable() string { return filepath.Join(string(d), "stable") }

// TierCache returns the directory for copies of archived data.
func (d Dir) TierCache() string { return filepath.Join(string(d), "tier-cache") }

// Replay returns the directory in which a recovery applies the log to a copy of the database.
func (d Dir) Replay() string { return filepath.Join(string(d), "replay") }

// Inventory returns the file of package inventory.
func (d Dir) Inventory() string { return filepath.Join(string(d), "inventory") }

func (d Dir) stores() [4]string { return [...]string{d.Stable(), d.Log(), d.Database(), d.Snapshots()} }

func (d Dir) ballast() string    { return filepath.Join(string(d), "ballast") }
func (d Dir) damage() string     { return filepath.Join(string(d), "DAMAGED") }
func (d Dir) identity() string   { return filepath.Join(string(d), "node.json") }
func (d Dir) journal() string    { return filepath.Join(string(d), "recovery.json") }
func (d Dir) lastBackup() string { return filepath.Join(string(d), "backup.json") }
func (d Dir) location() string   { return filepath.Join(string(d), "location.json") }
func (d Dir) lock() string       { return filepath.Join(string(d), "lock") }
