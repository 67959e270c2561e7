package backup

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"time"
)

const (
	// aheadBytesPerSecond is enough for TCP to show progress to the node within its minute. An upload at
	// this rate or faster removes as much from the buffer as it adds.
	aheadBytesPerSecond = 32 << 10
	aheadBytesMax       = 2 * objectBytes
	// aheadBurstBytes limits the read after a second in which a Pipe has accepted much.
	aheadBurstBytes = 1 << 20
)

// aheadReader reads the response of a node. The node ends a backup whose reader receives nothing for a
// minute, and an upload can take longer. aheadReader therefore continues to read slowly during an upload.
// It stops while a Pipe accepts nothing, so that the node ends such a backup and frees the space of deleted data.
type aheadReader struct {
	from  io.Reader
	pipe  *Pipe // nil for other stores
	ahead bytes.Buffer
	err   error // follows the content of ahead

	hang, longestHang time.Duration // of pipe
}

func (r *aheadReader) Read(into []byte) (int, error) {
	switch {
	case r.ahead.Len() > 0:
		return r.ahead.Read(into)
	case r.err != nil:
		return 0, r.err
	}
	return r.from.Read(into)
}

// during reads ahead until a call of the store has returned. It must not run at the same time as Read.
func (r *aheadReader) during(call func() error) error {
	done := make(chan error, 1)
	go func() { done <- call() }()
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for {
		select {
		case err := <-done:
			return err
		case <-ticker.C:
			if n := r.allowance(); r.err == nil && r.ahead.Len() < aheadBytesMax {
				_, r.err = io.CopyN(&r.ahead, r.from, n)
			}
		}
	}
}

// allowance returns the number of bytes to read after one second of a call.
func (r *aheadReader) allowance() int64 {
	if r.pipe == nil {
		return aheadBytesPerSecond
	}
	accepted := r.pipe.accepted.Swap(0)
	if accepted == 0 {
		r.hang += time.Second
		r.longestHang = max(r.longestHang, r.hang)
		return 0
	}
	r.hang = 0
	return min(max(accepted, aheadBytesPerSecond), aheadBurstBytes)
}

// explain adds the probable cause to the error of a backup.
func (r *aheadReader) explain(err error) error {
	switch {
	case !errors.Is(err, errIncomplete):
		return err
	case r.longestHang < time.Minute/2:
		return fmt.Errorf("%w; see its log: a node also ends a backup if appends need the disk space", err)
	}
	return fmt.Errorf("%w; the program behind the pipe has accepted nothing for %v, and a node waits only for a minute; "+
		"check this program, or write the backup to a file", err, r.longestHang)
}
