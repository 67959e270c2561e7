package migrate

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"
	"unicode/utf8"

	"mainstem/client"
	"mainstem/internal/textfile"
	"mainstem/stream"
)

// CreateOptions also returns the time at which the exported stream expires, or the zero time.
func (s *ExportedStream) CreateOptions(now time.Time) (o client.CreateOptions, expires time.Time, err error) {
	if err := checkLabels(s.Config.Labels); err != nil {
		return o, expires, fmt.Errorf("labels: %w", err)
	}
	settings := s.Config.Settings
	settings.TTLSeconds = s.Config.TTL
	if s.Config.Expiry != nil { // With a TTL, it only decides whether the import skips the stream.
		settings.ExpiresAt = *s.Config.Expiry
		if expires, err = time.Parse(time.RFC3339, settings.ExpiresAt); err != nil {
			return o, expires, fmt.Errorf("expires_at: %w", err)
		}
	}
	if s.Config.TTL != nil && *s.Config.TTL == 0 {
		expires = now
	}
	o, err = CopyOptions(s.Config.contentType(), s.Config.Labels, settings)
	return o, expires, err
}

func checkLabels(labels client.Labels) (err error) {
	if labels != "" {
		_, err = stream.ParseLabels(string(labels))
	}
	return err
}

// ImportHandler receives the streams of an export in the order of the file. It can call messages once.
type ImportHandler func(s ExportedStream, messages Messages) error

// Export is an export file that has been checked completely. It can be compressed with gzip, and its fields can
// have any order. Its memory does not grow with the number of messages.
type Export struct {
	in io.ReadSeeker
	// late holds, by their index, the streams that have a needed field after their messages. Writers of exports
	// produce none, but tools that sort the fields do.
	late    map[int]ExportedStream
	checked bool
	once    io.Reader // replaces in if the export cannot be read twice
}

// OpenExport reads all of in, and returns an error if any part is invalid.
func OpenExport(in io.ReadSeeker) (*Export, error) {
	e := &Export{in: in, late: map[int]ExportedStream{}}
	if err := e.eachStream(e.checkStream); err != nil {
		return nil, err
	}
	e.checked = true
	return e, nil
}

// UncheckedExport returns an export that can be read once. An error can then follow imported streams, and the
// fields must have the order in which exports are written.
func UncheckedExport(in io.Reader) *Export { return &Export{once: in} }

var errFieldOrder = errors.New("without a temporary file, format_version must come before the streams, and the " +
	"name and the config of a stream before its messages")

// Read reads the export again, one message at a time.
func (e *Export) Read(handle ImportHandler) error {
	return e.eachStream(func(index int, r *streamReader) error {
		if s, late := e.late[index]; late {
			r.stream = s
		}
		messages := Messages(r.readRest)
		if e.once != nil && (r.stream.Name == "" || !r.hasConfig) {
			return errFieldOrder
		} else if e.once != nil && stream.ContentType(r.stream.Config.contentType()).JSON() {
			messages = r.readValidJSON
		}
		if err := handle(r.stream, messages); err != nil || r.begun {
			return err
		}
		_, err := r.readRest(nil)
		return err
	})
}

func (e *Export) checkStream(index int, r *streamReader) error {
	before, _ := json.Marshal(r.stream) // It has only texts and numbers.
	number, notJSON := 0, 0
	_, err := r.readRest(func(message []byte) error {
		if number++; notJSON == 0 && !json.Valid(message) {
			notJSON = number
		}
		return nil
	})
	switch {
	case err != nil:
		return err
	case r.stream.Name == "" || !r.hasConfig:
		return errors.New("a stream has no name or no config")
	case notJSON > 0 && stream.ContentType(r.stream.Config.contentType()).JSON():
		return fmt.Errorf("message %d is not valid JSON", notJSON)
	}
	if after, _ := json.Marshal(r.stream); !bytes.Equal(before, after) {
		e.late[index] = r.stream
	}
	_, nameErr := r.stream.StreamName()
	_, _, optionsErr := r.stream.CreateOptions(time.Time{})
	return errors.Join(nameErr, optionsErr)
}

// decoder returns a decoder at the start of the export.
func (e *Export) decoder() (*json.Decoder, error) {
	from := e.once
	if from == nil {
		if _, err := e.in.Seek(0, io.SeekStart); err != nil {
			return nil, err
		}
		from = e.in
	}
	in := bufio.NewReader(from)
	if head, _ := in.Peek(2); string(head) == "\x1f\x8b" { // The decoder reports the error.
		unpacked, err := gzip.NewReader(in)
		if err != nil {
			return nil, fmt.Errorf("unpack the export: %w", err)
		}
		in = bufio.NewReader(unpacked)
	}
	return json.NewDecoder(textfile.NewReader(in)), nil
}

// eachStream calls read for each stream, with a reader at its messages. read must call readRest.
func (e *Export) eachStream(read func(index int, r *streamReader) error) error {
	d, err := e.decoder()
	if err != nil {
		return err
	}
	hasVersion, hasStreams, count := false, false, 0
	err = eachField(d, func(field string) error {
		switch field {
		case "format_version":
			var version int
			if err := d.Decode(&version); err != nil {
				return fmt.Errorf("format_version: %w", err)
			}
			if version != exportVersion {
				return fmt.Errorf("the format_version is %d; this version of Mainstem reads %d; use the version that wrote the export",
					version, exportVersion)
			}
			hasVersion = true
			return nil
		case "streams":
			if e.once != nil && !hasVersion {
				return errFieldOrder
			}
			hasStreams = true
			return eachElement(d, func() error {
				count++
				return readStream(d, func(r *streamReader) error { return read(count, r) })
			})
		}
		return skipValue(d)
	})
	if err != nil && !e.checked { // Later errors come from the handler.
		err = textfile.ExplainStream(err, d)
	}
	if err != nil {
		return fmt.Errorf("near byte %d of the export: %w", d.InputOffset(), err)
	}
	if !hasVersion || !hasStreams {
		return errors.New("the file has no format_version or no streams; it is not an export")
	}
	if _, err := d.Token(); errors.Is(err, gzip.ErrChecksum) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("the end of the file is damaged: %w", err)
	} else if !errors.Is(err, io.EOF) {
		return errors.New("the file contains more data after the end of the export")
	}
	return nil
}

func readStream(d *json.Decoder, read func(*streamReader) error) error {
	if err := expectDelim(d, '{'); err != nil {
		return err
	}
	r := streamReader{d: d}
	atMessages, err := r.readFields()
	switch {
	case err != nil:
	case !atMessages:
		return fmt.Errorf("stream %q has no messages field", r.stream.Name)
	default:
		err = read(&r)
	}
	if err != nil && r.stream.Name != "" {
		return fmt.Errorf("stream %q: %w", r.stream.Name, err)
	}
	return err
}

// streamReader reads the object of one stream.
type streamReader struct {
	d         *json.Decoder
	stream    ExportedStream
	hasConfig bool
	end       End
	begun     bool // readRest was called
}

// readFields reads up to the messages, or else to the end of the object.
func (r *streamReader) readFields() (atMessages bool, err error) {
	for r.d.More() {
		field, err := r.d.Token()
		if err != nil {
			return false, err
		}
		switch field {
		case "messages":
			return true, nil
		case "name":
			err = r.decode(&r.stream.Name)
		case "path":
			err = r.decode(&r.stream.Path)
		case "config":
			r.hasConfig, err = true, r.decode(&r.stream.Config)
		case "closed":
			err = r.d.Decode(&r.end.Closed)
		case "close_reason":
			err = r.d.Decode(&r.end.Reason)
		case "close_cause":
			err = r.d.Decode(&r.end.Cause)
		case "close_will":
			err = r.d.Decode(&r.end.Will)
		case "close_labels":
			err = r.decode(&r.end.Labels)
		default:
			err = skipValue(r.d)
		}
		if err != nil {
			return false, err
		}
	}
	_, err = r.d.Token()
	return false, err
}

// decode rejects bytes that are not UTF-8. Package json would replace them, and so change a name.
func (r *streamReader) decode(into any) error {
	var raw json.RawMessage
	if err := r.d.Decode(&raw); err != nil {
		return err
	}
	if !utf8.Valid(raw) {
		return errors.New("a name or a config contains a byte that is not UTF-8; save the file as UTF-8")
	}
	return json.Unmarshal(raw, into)
}

// readRest reads the messages and the fields after them. It skips the messages if add is nil.
func (r *streamReader) readRest(add func(message []byte) error) (End, error) {
	r.begun = true
	if err := eachElement(r.d, func() error { return readMessage(r.d, add) }); err != nil {
		return End{}, err
	}
	again, err := r.readFields()
	if again {
		err = errors.New("the field messages occurs twice")
	}
	r.end.Closed = r.end.Closed || r.stream.Config.CreatedClosed
	return r.end, cmp.Or(err, r.end.check())
}

// readValidJSON is readRest for the JSON messages of an unchecked export.
func (r *streamReader) readValidJSON(add func(message []byte) error) (End, error) {
	return r.readRest(func(message []byte) error {
		if !json.Valid(message) {
			return errors.New("a message is not valid JSON")
		}
		return add(message)
	})
}

func readMessage(d *json.Decoder, handle func([]byte) error) error {
	var m struct {
		Data *string `json:"data_base64"`
	}
	if err := d.Decode(&m); err != nil {
		return err
	}
	if m.Data == nil {
		return errors.New("a message has no data_base64")
	}
	if handle == nil {
		return nil
	}
	data, err := base64.StdEncoding.DecodeString(*m.Data)
	if err != nil {
		return fmt.Errorf("data_base64: %w", err)
	}
	return handle(data)
}

// eachField calls read for each field of an object. read must consume the value of the field.
func eachField(d *json.Decoder, read func(field string) error) error {
	if err := expectDelim(d, '{'); err != nil {
		return err
	}
	for d.More() {
		t, err := d.Token()
		if err != nil {
			return err
		}
		field, _ := t.(string) // The decoder returns only strings here.
		if err := read(field); err != nil {
			return err
		}
	}
	_, err := d.Token()
	return err
}

// eachElement calls read for each element of an array. read must consume the element.
func eachElement(d *json.Decoder, read func() error) error {
	if err := expectDelim(d, '['); err != nil {
		return err
	}
	for d.More() {
		if err := read(); err != nil {
			return err
		}
	}
	_, err := d.Token()
	return err
}

func expectDelim(d *json.Decoder, want json.Delim) error {
	t, err := d.Token()
	if err != nil {
		return err
	}
	if _, isText := t.(string); isText { // The file may be a secret that was named by mistake.
		t = "a text"
	}
	if t != want {
		return fmt.Errorf("expected %v, found %v", want, t)
	}
	return nil
}

// skipValue consumes a value without keeping it in memory.
func skipValue(d *json.Decoder) error {
	for depth := 0; ; {
		t, err := d.Token()
		if err != nil {
			return err
		}
		switch t {
		case json.Delim('{'), json.Delim('['):
			depth++
		case json.Delim('}'), json.Delim(']'):
			depth--
		}
		if depth == 0 {
			return nil
		}
	}
}
