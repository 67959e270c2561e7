// Package migrate copies streams from any server of the Durable Streams protocol to Mainstem. It also
// creates the streams of export files and backups. It must not depend on the command line or on how a
// node works.
//
// Two rules store each message once, also if the process is killed. A copy first compares the data that
// the target already has with the source, and appends only the rest. Each append names the expected tail
// with If-Match, so a late request of a killed process causes a 412 and another comparison. A producer
// cannot do this: after a restart, the source can end a response at another position, and the same
// sequence number would carry other data. The target must therefore support If-Match and return the data
// unchanged.
//
// A comparison begins at the start of both streams, which verifies all data, or at a stored position. A
// trimmed stream can continue only from a stored position that both servers still have.
//
// A fixed number of workers poll the source with HEAD or the listing, so a copy is behind by up to one pass
// and one second. Live reads would need a connection for each stream, and would renew each TTL. A stream that
// disappears from the source stays on the target, because a service that shuts down can respond with 404
// for all streams.
//
//	migration.go   passes over all streams
//	copy.go        the copy of one stream
//	create.go      a new stream that is complete or absent, and the size of appends
//	complete.go    the rest of a stream from a file or a backup
//	end.go         the close of a copy, with its reason
//	settings.go    the settings of a copy, and their changes
//	losses.go      the warnings about what a copy lacks
//	content.go     data without the boundaries of responses
//	positions.go   the file that shortens the comparison after a restart
//	export.go      the format of export files, and their writer
//	import.go      the reader of export files
//	source.go      the HTTP client for the source
package migrate
