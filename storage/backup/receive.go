package backup

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
)

// receiver handles what Send wrote. The slices are valid during the call.
type receiver struct {
	header func(Header) error
	pair   func(kind Kind, key, value []byte) error
	totals Totals
}

// receive reads all frames. It returns an error unless the backup is complete.
func (r *receiver) receive(from io.Reader) error {
	frames := bufio.NewReaderSize(from, readBufferBytes)
	var buf []byte
	for first := true; ; first = false {
		kind, content, err := readFrame(frames, buf)
		if err != nil {
			return err
		}
		buf = content
		if first != (kind == frameHeader) {
			return fmt.Errorf("the response is not a backup: unexpected frame %q", kind)
		}
		switch kind {
		case frameHeader:
			err = r.readHeader(content)
		case frameRecords:
			err = r.readPairs(Records, content)
		case frameState:
			err = r.readPairs(State, content)
		case frameRanges:
			err = r.readPairs(Ranges, content)
		case frameEnd:
			return r.readEnd(content)
		case frameError:
			err = fmt.Errorf("the node could not send its database: %s", content)
		default:
			err = fmt.Errorf("this program does not support frame %q; use the version of the node", kind)
		}
		if err != nil {
			return err
		}
	}
}

func (r *receiver) readHeader(content []byte) error {
	var h Header
	if err := json.Unmarshal(content, &h); err != nil {
		return fmt.Errorf("read header of the backup: %w", err)
	}
	if err := h.checkFormat(); err != nil {
		return fmt.Errorf("receive backup: %w", err)
	}
	return r.header(h)
}

func (r *receiver) readPairs(kind Kind, content []byte) error {
	pairs := pairReader{r: bufio.NewReader(bytes.NewReader(content))}
	for {
		key, value, err := pairs.next()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		r.totals.add(key, value)
		if err := r.pair(kind, key, value); err != nil {
			return err
		}
	}
}

// readEnd compares the totals of the node with what arrived.
func (r *receiver) readEnd(content []byte) error {
	var sent Totals
	if err := json.Unmarshal(content, &sent); err != nil {
		return fmt.Errorf("read end of the backup: %w", err)
	}
	if r.totals != sent {
		return fmt.Errorf("%w: got %+v, want %+v", errIncomplete, r.totals, sent)
	}
	return nil
}
