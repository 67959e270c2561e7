package server

import (
	"context"
	"fmt"
	"time"

	"mainstem/cluster"
	"mainstem/internal/conditions"
	"mainstem/internal/resources"
	"mainstem/internal/tasks"
	"mainstem/storage/datadir"
)

const (
	machineInterval = 5 * time.Second
	// A disk is short of inodes if less than a tenth and less than inodesLow are free. A node creates some files per second
	// under load, so inodesCritical leaves no time.
	inodesLow, inodesCritical = 10_000, 50
	// memoryPercentMax is above the share of its container at which the Go runtime keeps a process if it can.
	memoryPercentMax = 95
)

// machine is what the operating system gives to a node at one moment. Zero values mean that nothing is short.
type machine struct {
	writeErr                error // of the data directory
	inodesFree, inodes      uint64
	filesErr                error
	memoryUsed, memoryLimit uint64
}

// watchMachine reports shortages until the server is closed. dir is "" for a node in memory. It has its own goroutine,
// because a disk that hangs also blocks a measurement. The close therefore does not wait for it.
func (s *server) watchMachine(dir datadir.Dir) {
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		for tasks.Sleep(ctx, machineInterval) == nil {
			if m := measureMachine(dir); ctx.Err() == nil {
				m.report(s.conditions)
			}
		}
	}()
	s.opened.Push("watch of the machine", func() error { cancel(); return nil })
}

func measureMachine(dir datadir.Dir) (m machine) {
	m.filesErr = resources.CheckOpenFiles()
	m.memoryUsed, m.memoryLimit = resources.Memory()
	if dir != "" {
		m.inodesFree, m.inodes, m.writeErr = dir.Inodes()
		if m.writeErr == nil {
			m.writeErr = dir.CheckWritable()
		}
	}
	return m
}

func (m machine) report(list *conditions.List) {
	list.Observe(conditions.DirectoryUnwritable, "", m.writeErr)
	if m.filesErr != nil { // It does not end at once, because each closed connection frees a descriptor for a moment.
		list.Observe(conditions.OpenFilesLow, "", m.filesErr)
	}
	if m.inodesFree < min(m.inodes/10, inodesLow) {
		f := conditions.Fault{Cause: fmt.Sprintf("%d of %d are free", m.inodesFree, m.inodes)}
		if m.inodesFree < inodesCritical {
			f.Severity = conditions.Critical
		}
		list.Report(conditions.InodesLow, f)
	} else {
		list.End(conditions.InodesLow, "")
	}
	var memoryErr error
	if m.memoryLimit > 0 && m.memoryUsed > m.memoryLimit/100*memoryPercentMax {
		memoryErr = fmt.Errorf("it uses %s, and its container or GOMEMLIMIT allows %s",
			cluster.FormatBytes(int64(m.memoryUsed)), cluster.FormatBytes(int64(m.memoryLimit)))
	}
	list.Observe(conditions.MemoryLow, "", memoryErr)
}

// keepWarning lets doctor show a warning of the start for as long as the process runs. The log has it already.
func keepWarning(list *conditions.List, f conditions.Fault) {
	f.Subject = f.Cause
	list.Watch(conditions.SetupDoubtful, func() []conditions.Fault { return []conditions.Fault{f} })
}
