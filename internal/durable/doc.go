// Package durable writes files that survive a crash or a power cut, and detects damaged files.
//
// WriteFile and WriteJSON replace the files of a node on a vfs.FS, which tests can replace. Replace and Create
// replace secrets, backups and the files of commands. Rewrite makes durable what an earlier process
// has written. The callers define what the files contain.
package durable
