// Package chaos injects faults into clusters that run under load, and checks what the clients saw.
// The faults are killed and frozen processes, power failures, full, slow, damaged and outdated
// disks, partitions, and delayed or lost packets. Each cluster has a tier, so the faults also
// meet uploads, deletions and reads of archived data (tier_test.go).
//
// The clients record a history (history_test.go), which the package validates after each round
// (validate_test.go). A consumer group runs beside them (groups_test.go).
//
// Besides the protocol, the package depends on the command line of Mainstem, the form of offsets,
// and the reasons in 503 responses. It must not import other packages of Mainstem.
package chaos
