package datadir

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestTransientFindsDataThatANewContainerLacks(t *testing.T) {
	const (
		overlay = "1 0 0:40 / / rw master:1 - overlay overlay rw\n2 1 0:41 / /proc rw - proc proc rw\n"
		disk    = "1 0 8:1 / / rw - ext4 /dev/sda1 rw\n"
		own     = "own file system"
	)
	volume := func(name, point string) string {
		return "3 1 8:1 /var/lib/docker/volumes/" + name + "/_data " + point + " rw - ext4 /dev/sda1 rw\n"
	}
	unnamed := volume(strings.Repeat("0f", 32), "/data")
	for name, c := range map[string]struct{ mounts, marker, path, want string }{
		"overlay":                 {overlay, "", "/data", own},
		"Docker without overlay":  {disk, ".dockerenv", "/data", own},
		"Podman without overlay":  {disk, "run/.containerenv", "/data", own},
		"machine":                 {disk, "", "/data", ""},
		"no list of mounts":       {"", ".dockerenv", "/data", ""},
		"volume":                  {overlay + volume("a", "/data"), ".dockerenv", "/data", ""},
		"below a volume":          {volume("a", `/my\040data`) + overlay, "", "/my data/node", ""},
		"beside a volume":         {overlay + volume("a", "/data"), "", "/database", own},
		"volume without a name":   {overlay + unnamed, "", "/data", "without a name"},
		"volume over another one": {overlay + unnamed + volume("a", "/data"), "", "/data", ""},
	} {
		root := fstest.MapFS{"proc/self/mountinfo": {Data: []byte(c.mounts)}}
		if c.marker != "" {
			root[c.marker] = &fstest.MapFile{}
		}
		if got := transient(root, c.path); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
