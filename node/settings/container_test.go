package settings

import (
	"runtime/debug"
	"testing"
)

func TestDefaultsFollowTheMemoryOfAContainer(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	for name, c := range map[string]struct {
		containerMiB int64
		environ      []string
		wantMiB      [3]int64 // for stream data, requests and responses
	}{
		"large":        {4096, nil, [3]int64{320, 64, 128}},
		"of the chart": {1024, nil, [3]int64{320, 64, 128}},
		"512 MiB":      {512, nil, [3]int64{160, 64, 128}},
		"256 MiB":      {256, nil, [3]int64{80, 21, 64}},
		"128 MiB":      {128, nil, [3]int64{40, 20, 64}},
		"chosen": {256, []string{"DS_STORAGE__MEMORY_BYTES=320MiB", "DS_LIMITS__MAX_OUTGOING_BYTES=100MiB"},
			[3]int64{320, 21, 100}},
		"smaller appends": {256, []string{"DS_LIMITS__MAX_BODY_BYTES=1MiB"}, [3]int64{80, 21, 64}},
		"larger appends":  {256, []string{"DS_LIMITS__MAX_BODY_BYTES=30MiB"}, [3]int64{80, 64, 128}},
	} {
		debug.SetMemoryLimit(c.containerMiB << 20 * 85 / 100)
		l, err := load(t, Dev, nil, c.environ)
		if err != nil || len(l.Notes) > 0 {
			t.Fatalf("%s: %v, notes %q", name, err, l.Notes)
		}
		if got := [3]int64{l.Storage.memoryBytes >> 20, l.HTTP.InFlightBytesMax >> 20, l.HTTP.OutgoingBytesMax >> 20}; got != c.wantMiB {
			t.Errorf("%s: got %d MiB, want %d", name, got, c.wantMiB)
		}
		if got := l.Cluster.ForwardedBytes >> 20; name != "chosen" && got != c.wantMiB[2] {
			t.Errorf("%s: got %d MiB for forwarded writes, want %d", name, got, c.wantMiB[2])
		}
	}
}

func TestLiveReadersFollowTheMemoryOfAContainer(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	for name, c := range map[string]struct {
		containerMiB int64
		environ      []string
		want         int
	}{
		"large":              {8192, nil, 100_000},
		"256 MiB":            {256, nil, 5461},
		"tiny":               {64, nil, 4096},
		"chosen":             {256, []string{"DS_LIMITS__MAX_LIVE_READERS=20000"}, 20_000},
		"chosen connections": {1024, []string{"DS_LIMITS__MAX_CONNECTIONS=100000"}, 100_000},
	} {
		debug.SetMemoryLimit(c.containerMiB << 20 * 85 / 100)
		l, err := load(t, Dev, nil, c.environ)
		if err != nil || len(l.Notes) > 0 {
			t.Fatalf("%s: %v, notes %q", name, err, l.Notes)
		}
		if l.HTTP.LiveReadersMax != c.want {
			t.Errorf("%s: got %d live readers, want %d", name, l.HTTP.LiveReadersMax, c.want)
		}
	}
}
