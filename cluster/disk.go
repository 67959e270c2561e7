package cluster

import (
	"fmt"

	"mainstem/consensus"
)

// DiskLevel describes the free space on a disk.
type DiskLevel = consensus.DiskLevel

// The values of DiskLevel.
const (
	DiskOK   = consensus.DiskOK
	DiskLow  = consensus.DiskLow
	DiskFull = consensus.DiskFull
)

// Disk describes the disk that contains the data directory of a node.
type Disk struct {
	Level        DiskLevel `json:"level"` // "" if the node does not check its disk
	FreeBytes    int64     `json:"free_bytes"`
	TotalBytes   int64     `json:"total_bytes"`
	BallastBytes int64     `json:"ballast_bytes"`
}

// String returns the level and the free share of the disk, for operators.
func (d Disk) String() string {
	if d.Level == "" || d.TotalBytes == 0 {
		return "(unknown)"
	}
	return fmt.Sprintf("%s, %d%% free", d.Level, 100*d.FreeBytes/d.TotalBytes)
}
