package settings

import (
	"strconv"

	"mainstem/internal/bytesize"
)

// usualBodyBytes is the default of limits.max_body_bytes.
const usualBodyBytes = 10 << 20

// containerLayer lowers the defaults that would not fit into a container with this much memory. 0 means no limit.
// The minimums leave room for appends of the default limits.max_body_bytes, and for their events. An operator who
// allows larger appends keeps the usual room for them.
func (l *Loaded) containerLayer(memoryBytes int64) layer {
	fitted := layer{texts: map[string]string{}, name: func(setting) string { return "default" }}
	fit := func(key string, usual, share, least int64) {
		const mebibyte = 1 << 20
		if bytes := max(share/mebibyte*mebibyte, least); memoryBytes > 0 && l.sources[key] == "default" && bytes < usual {
			fitted.texts[key] = bytesize.Format(bytes)
		}
	}
	share := func(sixteenths int64) int64 { return (memoryBytes + 15) / 16 * sixteenths }
	fit("storage.memory_bytes", l.Storage.memoryBytes, share(5), 16<<20)
	if l.HTTP.BodyBytesMax <= usualBodyBytes {
		// A leader holds the appends of all nodes, and copies of them for its log and for followers that are behind.
		fit("limits.max_in_flight_bytes", l.HTTP.InFlightBytesMax, (share(16)-128<<20)/6, 2*usualBodyBytes)
		fit("limits.max_outgoing_bytes", l.HTTP.OutgoingBytesMax, share(4), 64<<20)
		fit("limits.max_forwarded_bytes", l.Cluster.ForwardedBytes, share(4), 64<<20)
	}
	// The default of limits.max_connections follows the memory too, but one connection can carry 1,000 readers. Each of
	// them needs up to 24 KiB, and all get half of the memory. An operator who has chosen the connections has planned
	// for their readers.
	const readersKey, readerBytes = "limits.max_live_readers", 48 << 10
	isChosen := l.sources[readersKey] != "default" || l.sources["limits.max_connections"] != "default"
	if readers := max(share(16)/readerBytes, 4096); memoryBytes > 0 && !isChosen && readers < int64(l.HTTP.LiveReadersMax) {
		fitted.texts[readersKey] = strconv.FormatInt(readers, 10)
	}
	return fitted
}
