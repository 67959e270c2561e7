// Package tier moves old data of streams to an object store, reads it from there, and deletes unused
// objects (ADR 77).
//
//	every node   marker.go checks the store; reader.go and cache.go load archived data
//	the leader   scan.go selects data; upload.go writes objects; rewrite.go replaces them;
//	             collect.go deletes them; receipt.go detects copies of the cluster
//	operators    inspect.go; recall.go turns the tier off; copy.go fills another store
//
// The package changes the database only with commands. It does not depend on Raft, HTTP or a specific
// object store.
package tier
