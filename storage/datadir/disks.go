package datadir

import (
	"slices"

	"mainstem/internal/durable"
)

// Disk is a file system on which a node has data.
type Disk struct {
	Path                string // of the data directory, or of the first store that is on this disk
	hasDatabase, hasLog bool
}

// Disks returns the disk of the directory, and then each other one that has the folder of a store. The cache of the tier
// does not count, because a node works without room for it.
func (d Dir) Disks() []Disk { return d.disksBy(durable.Device) }

func (d Dir) disksBy(deviceOf func(path string) (device uint64, ok bool)) []Disk {
	own, _ := deviceOf(string(d))
	disks, devices := []Disk{{Path: string(d)}}, []uint64{own}
	for _, store := range d.stores() {
		i := 0 // The node creates a missing folder on the disk of the directory.
		if device, ok := deviceOf(store); ok {
			if i = slices.Index(devices, device); i < 0 {
				i, disks, devices = len(disks), append(disks, Disk{Path: store}), append(devices, device)
			}
		}
		disks[i].hasDatabase = disks[i].hasDatabase || store == d.Database()
		disks[i].hasLog = disks[i].hasLog || store == d.Log()
	}
	return disks
}
