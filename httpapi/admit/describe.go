package admit

import (
	"slices"

	"mainstem/cluster/vitals"
	"mainstem/httpapi/problem"
)

// Watch shows the use of the limits of the whole node in m.
func (l *Limits) Watch(m *vitals.Monitor) {
	m.WatchLimit(vitals.LiveReaders, int64(l.places.kinds[liveReader].max), l.places.inUse(liveReader))
	m.WatchLimit(vitals.FolderReaders, int64(l.places.kinds[folderReader].max), l.places.inUse(folderReader))
	m.WatchLimit(vitals.RequestMemory, l.requestMemory.size, l.requestMemory.inUse)
	m.WatchLimit(vitals.ResponseMemory, l.responseMemory.size, l.responseMemory.inUse)
}

// Description is the JSON form of the limits that apply to one client on one node.
type Description struct {
	Client string  `json:"client"` // whose requests count together
	Limits []Limit `json:"limits"`
}

// Limit is the most that a client can use if it is alone.
type Limit struct {
	Name    string `json:"name"`
	Max     int64  `json:"max"`
	Setting string `json:"setting"`
}

// Describe returns the limits of the client of a request.
func (p *Permit) Describe() Description {
	l := p.limits
	places := func(name string, kind placeKind, setting string) Limit {
		set := &l.places.kinds[kind]
		if p.client.IsUser && set.userMax > 0 && set.userMax < set.max {
			return Limit{name, int64(set.userMax), "limits.max_user_requests"}
		}
		return Limit{name, int64(set.max), setting}
	}
	live := places("live_readers", liveReader, "limits.max_live_readers")
	folders := places("folder_readers", folderReader, "limits.max_folder_readers")
	if live.Max < folders.Max { // The reader of a folder is a live reader too.
		folders.Max, folders.Setting = live.Max, live.Setting
	}
	limits := []Limit{
		places("connections", connection, "limits.max_connections"), live, folders,
		places("unfinished_requests", userRequest, ""),
		{"request_bytes", l.requestMemory.aloneMax(), "limits.max_in_flight_bytes"},
		{"response_bytes", l.responseMemory.aloneMax(), "limits.max_outgoing_bytes"},
	}
	if r := p.rates; r != nil {
		limits = append(limits, Limit{"requests_per_second", r.requests.perSecond, r.requests.setting(problem.RequestRate)},
			Limit{"bytes_per_second", r.bytes.perSecond, r.bytes.setting(problem.ByteRate)})
	}
	d := Description{Client: p.client.String()}
	if p.client.token != 0 {
		d.Client = "this token at " + d.Client
	}
	d.Limits = slices.DeleteFunc(limits, func(l Limit) bool { return l.Max == 0 || l.Setting == "" })
	return d
}
