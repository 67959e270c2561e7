package migrate

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"mainstem/client"
	"mainstem/stream"
)

// The format of an export is that of durable-streams-server: one JSON object that contains all
// streams. It is written and read in parts, because it can be larger than the memory.
// durable-streams-server ignores the fields that only Mainstem uses.
const exportVersion = 1

// exportHeader contains the fields before the streams.
type exportHeader struct {
	Version       int    `json:"format_version"`
	ExportedAt    string `json:"exported_at"`
	ServerVersion string `json:"server_version"`
}

// ExportedStream contains the fields of a stream before its messages.
type ExportedStream struct {
	Name      string         `json:"name"`           // without escapes
	Path      string         `json:"path,omitempty"` // Mainstem only: the escaped name, if Name is ambiguous
	Config    ExportedConfig `json:"config"`
	CreatedAt string         `json:"created_at"`
	UpdatedAt *string        `json:"updated_at"`
}

// ExportedConfig contains the properties with which a stream was created.
type ExportedConfig struct {
	ContentType string `json:"content_type"`
	// TTL and Expiry hide their counterparts in Settings, because the format has null for a missing value.
	TTL           *uint64 `json:"ttl_seconds"`
	Expiry        *string `json:"expires_at"`
	CreatedClosed bool    `json:"created_closed"`

	// Mainstem only.
	stream.Settings
	Labels         client.Labels `json:"labels,omitempty"`
	RawContentType []byte        `json:"content_type_base64,omitempty"` // if it is not UTF-8, which JSON needs
}

func (c ExportedConfig) contentType() string {
	if len(c.RawContentType) > 0 {
		return string(c.RawContentType)
	}
	return c.ContentType
}

// exportTotals contains the fields of a stream after its messages.
type exportTotals struct {
	End // The stream can be closed while it is exported.

	Bytes    uint64 `json:"total_bytes"`
	Messages uint64 `json:"message_count"`
	Next     string `json:"next_offset"`
}

// offset returns the offset after the messages in the form of durable-streams-server.
func (t exportTotals) offset() string { return fmt.Sprintf("%016x_%016x", t.Messages, t.Bytes) }

// ExportWriter writes an export. Its bufio.Writer repeats the first error, so only the last write of a step is checked.
type ExportWriter struct {
	w       *bufio.Writer
	streams int
	totals  exportTotals // of the current stream
}

// NewExportWriter begins an export. version is the version of the server.
func NewExportWriter(w io.Writer, version string, now time.Time) *ExportWriter {
	e := &ExportWriter{w: bufio.NewWriterSize(w, 256<<10)}
	fmt.Fprintf(e.w, `{%s,"streams":[`, fieldsOf(exportHeader{exportVersion, now.UTC().Format(time.RFC3339Nano), version}))
	return e
}

// fieldsOf returns the JSON of a struct without its braces.
func fieldsOf(v any) []byte {
	b, _ := json.Marshal(v) // The structs have only texts, numbers and booleans.
	return b[1 : len(b)-1]
}

// WriteStream writes a stream. It writes nothing if messages fails before the first message.
func (e *ExportWriter) WriteStream(s ExportedStream, messages Messages) error {
	begin := sync.OnceFunc(func() { e.beginStream(s) })
	end, err := messages(func(message []byte) error {
		begin()
		return e.writeMessage(message)
	})
	if err != nil {
		return err
	}
	begin()
	if end.Reason == client.ClosedByRequest { // the default
		end.Reason = ""
	}
	e.totals.End, e.totals.Next = end, e.totals.offset()
	_, err = fmt.Fprintf(e.w, "],%s}", fieldsOf(e.totals))
	return err
}

func (e *ExportWriter) beginStream(s ExportedStream) {
	if e.streams++; e.streams > 1 {
		fmt.Fprint(e.w, ",")
	}
	e.totals = exportTotals{}
	fmt.Fprintf(e.w, "\n{%s,\"messages\":[", fieldsOf(s))
}

func (e *ExportWriter) writeMessage(data []byte) error {
	if e.totals.Messages > 0 {
		fmt.Fprint(e.w, ",")
	}
	fmt.Fprintf(e.w, `{"offset":"%s","data_base64":"`, e.totals.offset())
	encoder := base64.NewEncoder(base64.StdEncoding, e.w)
	_, _ = encoder.Write(data)
	_ = encoder.Close()
	e.totals.Messages++
	e.totals.Bytes += uint64(len(data))
	_, err := e.w.WriteString(`"}`)
	return err
}

// Streams returns the number of streams that have been begun.
func (e *ExportWriter) Streams() int { return e.streams }

// Close ends the export and flushes it. It does not close the underlying writer.
func (e *ExportWriter) Close() error {
	fmt.Fprint(e.w, "\n]}\n")
	return e.w.Flush()
}

// Describe returns the fields of a stream in an export that is written at now.
func Describe(info client.Info, now time.Time) ExportedStream {
	s := ExportedStream{
		Config:    ExportedConfig{ContentType: info.ContentType, TTL: info.TTLSeconds, Settings: settingsOf(info), Labels: info.Labels},
		CreatedAt: info.CreatedAt,
	}
	if !utf8.ValidString(info.ContentType) {
		s.Config.RawContentType = []byte(info.ContentType)
	}
	if info.TTLSeconds != nil && info.ExpiresAt == "" {
		// durable-streams-server expires a stream only by this time. The export has just renewed the TTL.
		info.ExpiresAt = now.Add(Seconds(*info.TTLSeconds)).UTC().Format(time.RFC3339Nano)
	}
	if info.ExpiresAt != "" {
		s.Config.Expiry = &info.ExpiresAt
	}
	if info.LastWriteAt != "" {
		s.UpdatedAt = &info.LastWriteAt
	}
	s.Name, s.Path = unescapeName(info.Name)
	return s
}

// unescapeName removes the escapes of a stream name. path is the name itself if escapeName does not
// restore it, and "" otherwise.
func unescapeName(name string) (text, path string) {
	text, err := url.PathUnescape(name)
	if err != nil {
		return name, name
	}
	if restored, err := escapeName(text); err != nil || restored != name || !utf8.ValidString(text) {
		return text, name
	}
	return text, ""
}

var nameEscapes = strings.NewReplacer("%", "%25", "?", "%3F", "#", "%23")

// escapeName returns the stream name for a text without escapes.
func escapeName(text string) (string, error) {
	name, err := stream.ParseName(nameEscapes.Replace(text))
	return string(name), err
}

// StreamName returns the name of an exported stream.
func (s *ExportedStream) StreamName() (string, error) {
	if s.Path != "" {
		name, err := stream.ParseName(s.Path)
		return string(name), err
	}
	return escapeName(s.Name)
}
