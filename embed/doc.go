// Package embed runs a node inside another Go program. The node is an http.Handler that serves streams from
// a directory or from memory.
//
// # Paths
//
// Mount the node on each path that your clients use:
//
//	/v1/stream/   single streams; Config.HTTP.BasePath changes this path
//	/v1/streams   listings and folders, such as List and DeleteFolder of package client
//	/v1/appends   batched appends of the packages for JavaScript and Python
//	/v1/reads     multiplexed reads of the package for JavaScript
//
// The node also serves the probes, such as /readyz, but neither metrics nor a status.
//
// # Web pages
//
// Without HTTP.Authenticator, only pages of the node's own origin and of localhost can use it. List other pages in
// HTTP.CORSOrigins, and the names of a proxy on the same machine in AllowedHosts. Such a proxy then opens the streams to
// everyone who can reach it, unless your program checks access.
//
// # Differences from the command mainstem
//
// The node is alone: it opens no port and has no other nodes. It has no subscriptions, backups, tier or console.
// It does not verify its files in the background, and does not monitor the free disk space.
//
// The node cannot reset the connections of your HTTP server. If it disconnects a slow SSE reader in the middle of an
// event, the official JavaScript client can receive this event twice.
package embed
