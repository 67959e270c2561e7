package faultfs

import (
	"errors"
	"io"
	"path/filepath"
	"sync"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft-wal/types"
)

// PageCache imitates Linux after a failed fsync. The written bytes stay readable, also for the next process, and later
// fsyncs succeed. But a power cut removes these bytes, unless they were written and synced again. PageCache is stricter
// than Linux, where a write of one byte renews its whole page. The zero value is ready to use.
type PageCache struct {
	mu       sync.Mutex // guards the following fields
	matches  func(path string) bool
	result   func() error
	failures int
	onDisk   map[string]map[int64]byte // by path and offset: the bytes of the disk that differ from the file
}

// FailSync lets the next fsync fail that follows a write to a matching file. The fsync returns the error of result. This
// ends the process: the cache ignores all that happens later through the file systems that exist at this time. nil cancels
// the failure.
func (c *PageCache) FailSync(matches func(path string) bool, result func() error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.matches, c.result = matches, result
}

// PowerCut gives the files in fs the bytes that the disk has in place of the failed writes. No process may use fs.
func (c *PageCache) PowerCut(fs vfs.FS) (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for path, bytes := range c.onDisk {
		err = errors.Join(err, overwrite(fs, path, bytes))
	}
	clear(c.onDisk)
	return err
}

func overwrite(fs vfs.FS, path string, bytes map[int64]byte) error {
	info, err := fs.Stat(path)
	if oserror.IsNotExist(err) {
		return nil
	}
	if err != nil {
		return err
	}
	f, err := fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	for at, b := range bytes {
		if err == nil && at < info.Size() {
			_, err = f.WriteAt([]byte{b}, at)
		}
	}
	return errors.Join(err, f.Sync(), f.Close())
}

// FS returns the view of one process on fs.
func (c *PageCache) FS(fs vfs.FS) vfs.FS { return cachedFS{fs, c.newProcess()} }

// Segments is FS for the file system of raft-wal.
func (c *PageCache) Segments(fs types.VFS) types.VFS { return cachedSegments{fs, c.newProcess()} }

func (c *PageCache) newProcess() process {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.onDisk == nil {
		c.onDisk = map[string]map[int64]byte{}
	}
	return process{c, c.failures}
}

// process uses the cache until the next failure.
type process struct {
	cache    *PageCache
	failures int // before its start
}

// ifAlive calls fn with the lock of the cache.
func (p process) ifAlive(fn func(c *PageCache)) {
	p.cache.mu.Lock()
	defer p.cache.mu.Unlock()
	if p.failures == p.cache.failures {
		fn(p.cache)
	}
}

// unsynced has the writes to an open file since its last fsync, if they can fail or can replace a failed write.
type unsynced struct {
	process
	path     string
	file     io.ReaderAt
	replaced map[int64]byte // guarded by the lock of the cache
}

func (u *unsynced) beforeWrite(n int, at int64) {
	u.ifAlive(func(c *PageCache) {
		if len(c.onDisk[u.path]) == 0 && (c.matches == nil || !c.matches(u.path)) {
			return
		}
		old := make([]byte, n)
		_, _ = u.file.ReadAt(old, at) // Zeros stand for the bytes after the end of the file.
		if u.replaced == nil {
			u.replaced = map[int64]byte{}
		}
		for i, b := range old {
			if _, found := u.replaced[at+int64(i)]; !found {
				u.replaced[at+int64(i)] = b
			}
		}
	})
}

// afterSync takes and returns the result of an fsync.
func (u *unsynced) afterSync(err error) error {
	result := func() error { return err }
	u.ifAlive(func(c *PageCache) {
		replaced := u.replaced
		u.replaced = nil
		if len(replaced) == 0 || c.matches == nil || !c.matches(u.path) {
			for at := range replaced {
				delete(c.onDisk[u.path], at)
			}
			return
		}
		for at, b := range c.onDisk[u.path] {
			replaced[at] = b
		}
		c.onDisk[u.path], c.matches, result = replaced, nil, c.result
		c.failures++
	})
	return result()
}

type cachedFS struct {
	vfs.FS
	process
}

func (fs cachedFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, category)
	if err != nil {
		return nil, err
	}
	fs.ifAlive(func(c *PageCache) { delete(c.onDisk, name) })
	return &cachedFile{File: f, unsynced: unsynced{process: fs.process, path: name, file: f}}, nil
}

func (fs cachedFS) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.FS.OpenReadWrite(name, category, opts...)
	if err != nil {
		return nil, err
	}
	return &cachedFile{File: f, unsynced: unsynced{process: fs.process, path: name, file: f}}, nil
}

func (fs cachedFS) Rename(from, to string) error {
	if err := fs.FS.Rename(from, to); err != nil {
		return err
	}
	fs.ifAlive(func(c *PageCache) {
		delete(c.onDisk, to)
		if bytes, found := c.onDisk[from]; found {
			c.onDisk[to] = bytes
			delete(c.onDisk, from)
		}
	})
	return nil
}

func (fs cachedFS) Unwrap() vfs.FS { return fs.FS }

type cachedFile struct {
	vfs.File
	unsynced
	offset int64 // of the next Write
}

func (f *cachedFile) Write(p []byte) (int, error) {
	f.beforeWrite(len(p), f.offset)
	n, err := f.File.Write(p)
	f.offset += int64(n)
	return n, err
}

func (f *cachedFile) WriteAt(p []byte, at int64) (int, error) {
	f.beforeWrite(len(p), at)
	return f.File.WriteAt(p, at)
}

func (f *cachedFile) Sync() error     { return f.afterSync(f.File.Sync()) }
func (f *cachedFile) SyncData() error { return f.afterSync(f.File.SyncData()) }

type cachedSegments struct {
	types.VFS
	process
}

func (fs cachedSegments) Create(dir, name string, size uint64) (types.WritableFile, error) {
	f, err := fs.VFS.Create(dir, name, size)
	if err != nil {
		return nil, err
	}
	return &cachedSegment{f, unsynced{process: fs.process, path: filepath.Join(dir, name), file: f}}, nil
}

func (fs cachedSegments) OpenWriter(dir, name string) (types.WritableFile, error) {
	f, err := fs.VFS.OpenWriter(dir, name)
	if err != nil {
		return nil, err
	}
	return &cachedSegment{f, unsynced{process: fs.process, path: filepath.Join(dir, name), file: f}}, nil
}

type cachedSegment struct {
	types.WritableFile
	unsynced
}

func (f *cachedSegment) WriteAt(p []byte, at int64) (int, error) {
	f.beforeWrite(len(p), at)
	return f.WritableFile.WriteAt(p, at)
}

func (f *cachedSegment) Sync() error { return f.afterSync(f.WritableFile.Sync()) }
