// Package wire defines the admin API for both sides: the paths, the parameters and the JSON bodies.
// The server is package adminapi, and the client is package cli.
//
//	GET     LivePath, StartPath, ReadyPath, HealthPath   probes, as text
//	GET     MetricsPath                                  Prometheus metrics
//	GET     ProfilesPath and below                       profiles of net/http/pprof
//	GET     StatusPath                                   returns cluster.Status, with a TierSummary
//	GET     MembersPath                                  returns a list of cluster.Member
//	GET     OverviewPath                                 returns an Overview
//	GET     TopPath                                      returns a Top
//	GET     DoctorPath                                   returns a doctor.Report
//	DELETE  MembersPath/NODE
//	POST    JoinPath, TransferPath                       with a Change
//	POST    RotateKeyPath, RepairTimePath
//	POST    BackupPath?ParamBaseCluster&ParamBaseIndex   with the record list of that backup; returns a backup
//	POST    BackupDonePath                               with a datadir.LastBackup
//	POST    BackupFailedPath                             with a FailedBackup
//	GET     TierPath                                     returns a TierStatus
//	POST    TierVerifyPath                               returns lines of TierVerified
//	GET     TierGarbagePath                              returns a TierGarbage
//	POST    TierChangePath                               with a TierChange
//	GET     ConfigPath                                   returns a Config
//	GET     LogPath?ParamLines                           returns lines of JSON, and LinesBeforeHeader
//	GET     ChecksumPath                                 returns the checksum of the database, for tests
//
// The record list of an earlier backup contains the last record of each incarnation in it; see
// backup.Request. The new backup contains only what was added after it.
package wire
