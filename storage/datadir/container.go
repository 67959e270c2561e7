package datadir

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Transient returns why the data directory is lost when its container is replaced. It returns "" outside of a
// container, for a volume, and if the system does not list its mounts.
func Transient(dir Dir) string {
	path, err := filepath.Abs(string(dir))
	if err == nil {
		path, err = filepath.EvalSymlinks(path)
	}
	if err != nil {
		return ""
	}
	return transient(os.DirFS("/"), path)
}

// unnamedVolume matches the source of a volume that Docker or Podman creates for the line VOLUME of an image.
var unnamedVolume = regexp.MustCompile(`/volumes/[0-9a-f]{64}/_data$`)

func transient(root fs.FS, path string) string {
	mounts, _ := fs.ReadFile(root, "proc/self/mountinfo")
	m := mountOf(string(mounts), path)
	inContainer := slices.ContainsFunc([]string{".dockerenv", "run/.containerenv"}, func(marker string) bool {
		_, err := fs.Stat(root, marker)
		return err == nil
	})
	switch {
	case m.point == "/" && (inContainer || strings.Contains(m.kind, "overlay")):
		return "it is in the container's own file system"
	case unnamedVolume.MatchString(m.source):
		return "it is in a volume without a name, which a new container does not get"
	}
	return ""
}

// mount is a line of /proc/self/mountinfo.
type mount struct {
	source string // the mounted directory within its file system
	point  string
	kind   string // of the file system
}

// mountOf returns the innermost mount that contains an absolute path. Of two at one point, it returns the later one.
func mountOf(mountinfo, path string) (found mount) {
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	for line := range strings.Lines(mountinfo) {
		place, system, _ := strings.Cut(line, " - ")
		fields := strings.Split(place, " ")
		if len(fields) < 5 {
			continue
		}
		m := mount{source: fields[3], point: unescape.Replace(fields[4])}
		m.kind, _, _ = strings.Cut(system, " ")
		if len(m.point) >= len(found.point) && strings.HasPrefix(path+"/", strings.TrimSuffix(m.point, "/")+"/") {
			found = m
		}
	}
	return found
}
