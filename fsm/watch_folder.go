package fsm

import "mainstem/internal/namewatch"

// WatchFolder collects the names of the streams with a prefix that commits change. List returns the
// new state of each name that the watch has reported. For keyOf, see namewatch.Registry.Watch.
func (m *Machine) WatchFolder(prefix string, keyOf func(name string) string) *namewatch.Watch {
	return m.folders.Watch(prefix, keyOf)
}

// notifyFolders is called after the commit of streams.
func (m *Machine) notifyFolders(changed []committedStream) {
	for _, s := range changed {
		m.folders.Changed(string(s.name))
	}
}
