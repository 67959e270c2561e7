package storage

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/durable"
)

const (
	pointerFile    = "current.json"
	instancePrefix = "db-"
	tableSuffix    = ".sst"
)

// pointer names the current instance; see Engine.
type pointer struct {
	Instance string `json:"instance"`
}

func instanceName(n uint64) string { return fmt.Sprintf("%s%06d", instancePrefix, n) }

func parseInstanceName(name string) (n uint64, ok bool) {
	digits, ok := strings.CutPrefix(name, instancePrefix)
	if !ok {
		return 0, false
	}
	n, err := strconv.ParseUint(digits, 10, 64)
	return n, err == nil && n > 0 && instanceName(n) == name
}

// loadPointer returns the name of the current instance, or "" in an empty directory.
func loadPointer(fs vfs.FS, dir string) (string, error) {
	path := fs.PathJoin(dir, pointerFile)
	var p pointer
	err := durable.ReadJSON(fs, path, &p)
	if oserror.IsNotExist(err) {
		return "", checkNoTables(fs, dir)
	}
	if err != nil {
		return "", err
	}
	if _, ok := parseInstanceName(p.Instance); !ok {
		return "", durable.Corruptf(path, "it names %q", p.Instance)
	}
	return p.Instance, nil
}

// checkNoTables returns an error if there are tables without a pointer: the pointer was lost. After
// a crash during the creation of the first instance, there is no pointer, but also no table.
func checkNoTables(fs vfs.FS, dir string) error {
	names, err := listParsed(fs, dir, parseInstanceName)
	for i := 0; err == nil && i < len(names); i++ {
		var files []string
		if files, err = fs.List(fs.PathJoin(dir, names[i])); slices.ContainsFunc(files, isTableName) {
			return durable.Corruptf(fs.PathJoin(dir, pointerFile), "it is missing, but %s has tables", names[i])
		}
	}
	return err
}

func isTableName(name string) bool { return strings.HasSuffix(name, tableSuffix) }

// listParsed returns the names in a directory that parse accepts.
func listParsed(fs vfs.FS, dir string, parse func(name string) (uint64, bool)) ([]string, error) {
	names, err := fs.List(dir)
	return slices.DeleteFunc(names, func(name string) bool {
		_, ok := parse(name)
		return !ok
	}), err
}

func savePointer(fs vfs.FS, dir, name string) error {
	return wrapError("select database "+name, dir, durable.WriteJSON(fs, fs.PathJoin(dir, pointerFile), pointer{Instance: name}))
}

// removeUnused removes all instances except the current one. They remain after a crash during
// Replace.
func removeUnused(fs vfs.FS, dir, current string) error {
	names, err := fs.List(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		_, isInstance := parseInstanceName(name)
		if isInstance && name != current || name == pointerFile+durable.TempSuffix {
			if err := fs.RemoveAll(fs.PathJoin(dir, name)); err != nil {
				return fmt.Errorf("remove unused database %s: %w", name, err)
			}
		}
	}
	return nil
}
