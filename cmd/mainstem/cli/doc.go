// Package cli implements the commands of the command line, except for those that start a node.
//
//	commands                       files                                    based on
//	stream, list, export, import   stream*.go, export*.go, import*.go       package client
//	runs                           runs.go                                  package runs
//	cluster, subscription, health  cluster*.go, subscription*.go, health.go nodeClient
//	backup                         backup*.go                               package backup, nodeClient
//	doctor, debug                  doctor.go, debug.go, members.go          package doctor, adminClient
//	recover                        recover*.go                              package recovery
//	bench                          bench*.go                                packages bench, doctor
//	config, auth                   config.go, auth*.go                      packages settings, auth
//
// target selects the URLs and the token of each command from flags, variables and saved contexts
// (context*.go).
//
// The commands use a node only through its endpoints. nodeClient sends the requests of a command to
// one node, and adminClient adds the admin token.
//
// Each command, or group of commands, has a type that holds its flags and outputs. A method of this
// type returns the cobra command, and another method executes it. Run executes a command line,
// prints errors and returns the exit code. Reference returns docs/command-line.md. A command that prints data
// has --json; see result.go.
package cli
