// Package datadir manages the data directory of a node: its lock, its small files and the free space
// of its disk.
//
//	<data>/lock           prevents a second process       lock.go
//	<data>/node.json      the identity of the node        identity.go
//	<data>/database/      the database                    package storage
//	<data>/snapshots/     snapshots of the database       package storage
//	<data>/log/, stable/  the state of Raft               package raftlog
//	<data>/stable/version the newest version that has run version.go
//	<data>/inventory      detects a lost store            package inventory
//	<data>/ballast        reserved disk space             space.go
//	<data>/DAMAGED        describes damage                damage.go
//	<data>/recovery.json  an unfinished recovery          journal.go
//	<data>/backup.json    the last backup                 lastbackup.go
//	<data>/location.json  detects a copy                  location.go
package datadir
