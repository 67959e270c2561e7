package cli

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"unicode/utf8"

	"mainstem/cmd/mainstem/migrate"
	"mainstem/internal/textfile"
	"mainstem/node/settings"
)

// This file appends the input of a JSON stream. The input is text, so transfer.Position counts its bytes in
// UTF-8. Each run splits the same input in the same way, because the server recognises a repeated append of a
// producer only by its number.

// sendLines appends each line as a message, up to the first invalid line.
func (u *upload) sendLines(ctx context.Context, input batches) error {
	text := bufio.NewReaderSize(textfile.NewReader(input.in), inputBufferSize)
	line, stored, err := skipLines(text, u.state.Position)
	if err != nil {
		return err
	}
	input.in = text
	for batch, err := range input.all() {
		if isInterrupted(ctx, err) {
			return interruptedError(u.state.Position)
		}
		if err != nil {
			return u.stoppedAt(fmt.Errorf("line %d: %w", line, err), line, stored)
		}
		valid, invalid := parseLines(batch, line)
		count, err := u.appendParts(ctx, partsBatch{parts: valid.messages, before: stored, incomplete: invalid != nil,
			join: joinMessages})
		if stored += count; err != nil {
			return u.stoppedAt(err, valid.numbers[count], stored)
		}
		if line = valid.nextLine; invalid != nil {
			return u.stoppedAt(invalid, line, stored)
		}
		if err := u.advance(valid.bytes); err != nil {
			return err
		}
	}
	return nil
}

// skipLines reads the lines that an earlier run has appended. It returns the number of the next line.
func skipLines(text *bufio.Reader, size int64) (next, messages int, err error) {
	for next = 1; size > 0; next++ {
		line, err := readLine(text)
		if err != nil && (len(line) == 0 || !errors.Is(err, io.EOF)) {
			return 0, 0, fmt.Errorf("skip the lines that were appended: %w", err)
		}
		if size -= int64(len(line)); len(messageOf(line)) > 0 {
			messages++
		}
	}
	return next, messages, nil
}

// messageOf removes spaces, and the byte order mark that remains in a line when files are joined.
func messageOf(line []byte) []byte {
	return bytes.TrimSpace(bytes.TrimPrefix(line, []byte(textfile.Mark)))
}

// validLines are the lines of a batch before its first invalid one.
type validLines struct {
	messages [][]byte
	numbers  []int // of the line of each message
	bytes    int
	nextLine int
}

// parseLines checks each line alone, because two invalid lines can form valid JSON together. first is the number
// of the first line.
func parseLines(batch []byte, first int) (v validLines, err error) {
	v.nextLine = first
	for line := range bytes.Lines(batch) {
		if message := messageOf(line); len(message) > 0 {
			if syntax, ok := errors.AsType[*textfile.SyntaxError](textfile.CheckJSON(message)); ok {
				if v.nextLine == 1 && syntax.Incomplete() && (len(message) == 1 || message[0] == '[') {
					syntax.Cause += "; omit --lines if the input is one JSON value"
				}
				return v, fmt.Errorf("line %d is not valid JSON: %s", v.nextLine, syntax.Cause)
			}
			v.messages, v.numbers = append(v.messages, message), append(v.numbers, v.nextLine)
		}
		v.bytes += len(line)
		v.nextLine++
	}
	return v, nil
}

// stoppedAt adds to an error how much of the input is stored, and how to append the rest.
func (u *upload) stoppedAt(err error, line, stored int) error {
	if rejectsContent(err) && u.seq == "" {
		err = fmt.Errorf("line %d: %w", line, err)
	}
	if errors.Is(err, errOtherInput) {
		return err
	}
	if u.earlier.parts > 0 { // The server has the progress. The file would refuse a corrected input of another size.
		err = errors.Join(err, removeTransfer(u.resume))
	}
	if stored == 0 && exitCode(err) == exitOutcomeUnknown {
		return err
	}
	if stored == 0 {
		return fmt.Errorf("%w; no line was appended", err)
	}
	advice := fmt.Sprintf("continue with line %d", line)
	switch {
	case exitCode(err) == exitOutcomeUnknown:
		advice = "later lines may have been appended too"
	case u.earlier.parts > 0:
		advice = "the same command continues there, also after you correct this line"
	case u.producer != "": // A changed line could join the batch before it, which the server would drop.
		advice = "if you change the input, " + advice + " and a higher --epoch"
	}
	if u.ifMatch != "" && exitCode(err) != exitOutcomeUnknown {
		advice += "; use --if-match " + u.ifMatch
	}
	return fmt.Errorf("%w; appended %s before line %d; %s", err, withUnit(stored, "line"), line, advice)
}

// sendDocument appends one JSON value. It appends an array in parts if it is too large for one request, but
// only if all of it is valid.
func (u *upload) sendDocument(ctx context.Context, input batches) error {
	text := textfile.NewReader(input.in)
	head, err := io.ReadAll(io.LimitReader(text, settings.BodyBytesMax+1))
	start := bytes.TrimSpace(head)
	canSplit := bytes.HasPrefix(start, []byte("[")) && u.seq == ""
	switch {
	case isInterrupted(ctx, err):
		return interruptedError(u.state.Position)
	case err != nil:
		return err
	case len(head) > settings.BodyBytesMax && !canSplit:
		return errDataTooLong
	case len(head) > settings.BodyBytesMax:
		return u.sendLongArray(ctx, input, io.MultiReader(bytes.NewReader(head), text))
	case len(start) == 0:
		return nil
	}
	if err := checkDocument(head); err != nil {
		return err
	}
	if u.state.Position == 0 {
		if err := u.append(ctx, head); err == nil {
			return u.advance(len(head))
		} else if !canSplit || !migrate.IsBodyTooLarge(err) {
			return err
		}
	}
	if !canSplit { // An earlier run has appended it.
		return nil
	}
	return u.sendArray(ctx, bytes.NewReader(head), input.bytesMax)
}

// checkDocument returns an error unless text is one JSON value.
func checkDocument(text []byte) error {
	err := textfile.CheckJSON(text)
	if err == nil {
		return nil
	}
	advice := "nothing was stored"
	first, rest, _ := bytes.Cut(text, []byte("\n"))
	if second, _, _ := bytes.Cut(bytes.TrimSpace(rest), []byte("\n")); json.Valid(first) && json.Valid(second) {
		advice += "; for one message per line, use `mainstem stream append --lines`"
	}
	return fmt.Errorf("the data is not valid JSON: %w; %s", err, advice)
}

// sendLongArray reads an array twice: to check it, and to append it. text is the complete decoded input.
func (u *upload) sendLongArray(ctx context.Context, input batches, text io.Reader) error {
	if f, ok := input.in.(*os.File); ok && isRegularFile(f) {
		text = f
	}
	file, remove, err := seekable(text)
	defer remove()
	if err != nil {
		return err
	}
	if err := eachElement(textfile.NewReader(file), func([]byte, int64) error { return ctx.Err() }); err != nil {
		return fmt.Errorf("%w; nothing was stored", err)
	}
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	return u.sendArray(ctx, textfile.NewReader(file), input.bytesMax)
}

// sendArray appends the elements of a valid array in batches.
func (u *upload) sendArray(ctx context.Context, text io.Reader, batchBytes int) error {
	var batch [][]byte
	stored, batchEnd := 0, u.state.Position
	flush := func() error {
		count, err := u.appendParts(ctx, partsBatch{parts: batch, before: stored, join: joinMessages})
		if stored, batch = stored+count, nil; err != nil {
			return err
		}
		return u.advance(int(batchEnd - u.state.Position))
	}
	err := eachElement(text, func(message []byte, end int64) error {
		if end <= u.state.Position {
			stored++
			return nil
		}
		if len(batch) > 0 && end-u.state.Position > int64(batchBytes) {
			if err := flush(); err != nil {
				return err
			}
		}
		batch, batchEnd = append(batch, message), end
		return nil
	})
	if err == nil {
		err = flush()
	}
	if err != nil {
		return fmt.Errorf("%w; appended the first %s of the array", err, withUnit(stored, "message"))
	}
	return nil
}

// eachElement calls use with each element of an array and the position after it. use may keep the element.
func eachElement(text io.Reader, use func(message []byte, end int64) error) error {
	limited := &io.LimitedReader{R: text, N: settings.BodyBytesMax}
	d := json.NewDecoder(limited)
	_, err := d.Token()
	number := 1
	for ; err == nil && d.More(); number++ {
		limited.N = settings.BodyBytesMax
		var message json.RawMessage
		if err = d.Decode(&message); err != nil {
			break
		}
		switch {
		case len(message) > settings.BodyBytesMax:
			return fmt.Errorf("element %d of the array: %w", number, errDataTooLong)
		case !utf8.Valid(message):
			return fmt.Errorf("element %d of the array: %w", number, textfile.CheckJSON(message))
		}
		if err := use(message, d.InputOffset()); err != nil {
			return err
		}
	}
	if err == nil {
		_, err = d.Token()
	}
	if err != nil && limited.N == 0 {
		err = errDataTooLong
	}
	if err != nil {
		return fmt.Errorf("element %d of the array: %w", number, textfile.ExplainStream(err, d))
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return errors.New("the input continues after the array; for one message per line, add --lines")
	}
	return nil
}

func joinMessages(messages [][]byte) []byte {
	return slices.Concat([]byte("["), bytes.Join(messages, []byte(",")), []byte("]"))
}
