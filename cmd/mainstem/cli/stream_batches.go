package cli

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"iter"

	"mainstem/internal/bytesize"
	"mainstem/node/settings"
)

var errLineTooLong = fmt.Errorf("a line is longer than %s, the limit for one append",
	bytesize.Format(settings.BodyBytesMax))

// batches splits an input into the data of single appends.
type batches struct {
	in       io.Reader
	bytesMax int  // size of a batch; a longer line becomes a batch of its own
	lines    bool // a batch ends at the end of a line

	// If full is true, a batch is as large as possible. Otherwise, it also ends where a read of the input ends. In
	// both cases, repeated runs split a file in the same way.
	full bool

	// With live, the batches depend on the time at which the data arrives, and full has no effect. It may be nil.
	live *liveSplitter
}

// all returns the batches. A batch is valid until the next iteration. The sequence ends after an
// error.
func (b batches) all() iter.Seq2[[]byte, error] {
	if b.live != nil {
		return b.live.split(b)
	}
	return func(yield func([]byte, error) bool) {
		r := bufio.NewReaderSize(b.in, 64<<10)
		var batch []byte
		for {
			part, err := b.readPart(r, b.bytesMax-len(batch))
			if len(batch) > 0 && len(batch)+len(part) > b.bytesMax { // The line belongs to the next batch.
				if !yield(batch, nil) {
					return
				}
				batch = nil
			}
			batch = append(batch, part...)
			end := errors.Is(err, io.EOF)
			if err != nil && !end {
				// After a signal, a short batch would take the number that the whole batch has in the next run.
				complete := batch[:len(batch)-len(part)]
				if len(complete) == 0 || errors.Is(err, errInterrupted) || yield(complete, nil) {
					yield(nil, err)
				}
				return
			}
			if len(batch) > 0 && (end || len(batch) >= b.bytesMax || !b.full && r.Buffered() == 0) {
				if !yield(batch, nil) {
					return
				}
				batch = nil
			}
			if end {
				return
			}
		}
	}
}

// readPart waits for data, and returns a line, or at most bytesMax bytes if batches.lines is false.
func (b batches) readPart(r *bufio.Reader, bytesMax int) ([]byte, error) {
	if b.lines {
		return readLine(r)
	}
	if _, err := r.Peek(1); err != nil {
		return nil, err
	}
	part := make([]byte, min(bytesMax, r.Buffered()))
	_, err := io.ReadFull(r, part)
	return part, err
}

// readLine returns a line with its end. It returns the last line with io.EOF if this line has no end.
func readLine(r *bufio.Reader) (line []byte, err error) {
	for {
		part, err := r.ReadSlice('\n')
		if line = append(line, part...); len(line) > settings.BodyBytesMax {
			return nil, errLineTooLong
		}
		if !errors.Is(err, bufio.ErrBufferFull) {
			return line, err
		}
	}
}

// liveSplitter splits the data of a pipe so that nothing waits for later data, except for an incomplete line or
// character.
type liveSplitter struct {
	isText bool // No batch ends inside a character.
	// With showsBars, a line with a carriage return is a progress bar, and its parts do not wait for its end.
	showsBars bool

	inBar     bool // The last batch has ended inside a line.
	afterCRLF bool // The last batch has ended with \r\n.
}

func (l *liveSplitter) split(b batches) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		var pending bytes.Buffer
		block := make([]byte, max(b.bytesMax, inputBufferSize))
		for {
			n, err := b.in.Read(block)
			pending.Write(block[:n])
			// Of a line that has no end yet, only the last byte is searched again, because it can be a \r that has waited.
			news := pending.Bytes()[max(0, pending.Len()-n-1):]
			for canCut := !b.lines || l.inBar || err != nil || bytes.ContainsAny(news, "\r\n"); canCut; {
				batch := pending.Next(l.cut(b, pending.Bytes(), err))
				if len(batch) == 0 {
					break
				}
				if len(batch) > settings.BodyBytesMax {
					yield(nil, errLineTooLong)
					return
				}
				l.inBar, l.afterCRLF = !bytes.HasSuffix(batch, []byte("\n")), bytes.HasSuffix(batch, []byte("\r\n"))
				if !yield(batch, nil) {
					return
				}
			}
			if pending.Len() > settings.BodyBytesMax {
				err = errLineTooLong
			}
			if err != nil {
				if !errors.Is(err, io.EOF) {
					yield(nil, err)
				}
				return
			}
		}
	}
}

// cut returns the length of the next batch at the start of data, or 0 to wait for more data. end is the error that
// has ended the input, or nil.
func (l *liveSplitter) cut(b batches, data []byte, end error) int {
	window := data[:min(len(data), b.bytesMax)]
	fits := len(window) == len(data)
	if !b.lines {
		return l.cutBytes(window, fits, end)
	}
	// A signal can end the input inside a line. The beginning is useful only where lines can be stored in parts.
	takesRest := errors.Is(end, io.EOF) || end != nil && l.showsBars
	if fits && takesRest {
		return len(data)
	}
	if n := bytes.LastIndexByte(window, '\n') + 1; n > 0 {
		return n
	}
	if n := bytes.IndexByte(data, '\n') + 1; n > 0 {
		return n
	}
	if l.afterCRLF && end == nil { // The newline after a last \r is probably on its way.
		data = bytes.TrimSuffix(data, []byte("\r"))
		window = window[:min(len(window), len(data))]
	}
	switch {
	case l.showsBars && (l.inBar || bytes.IndexByte(data, '\r') >= 0):
		return l.cutBytes(window, fits, end)
	case takesRest:
		return len(data)
	}
	return 0
}

// cutBytes returns how much of a window leaves now. fits means that no data follows it yet.
func (l *liveSplitter) cutBytes(window []byte, fits bool, end error) int {
	if n := completeCharacters(window); l.isText && (fits && end == nil || !fits && n > 0) {
		return n
	}
	return len(window)
}
