package migrate

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"mainstem/client"
	"mainstem/test/tiers"
)

func TestImportReadsOneMessageAtATime(t *testing.T) {
	tiers.Require(t, tiers.CI)
	const messages, size, readAheadMax = 20_000, 1000, 1 << 20
	data := base64.StdEncoding.EncodeToString([]byte(strings.Repeat("x", size)))
	var file strings.Builder
	file.WriteString(`{"format_version":1,"streams":[{"name":"x","config":{"content_type":"text/plain"},"messages":[`)
	for i := range messages {
		if i > 0 {
			file.WriteByte(',')
		}
		fmt.Fprintf(&file, `{"data_base64":%q}`, data)
	}
	file.WriteString(`]}]}`)
	in := strings.NewReader(file.String())
	readAhead, received := 0, 0
	export, err := OpenExport(in)
	if err != nil {
		t.Fatal(err)
	}
	err = export.Read(func(_ ExportedStream, messages Messages) error {
		_, err := messages(func(b []byte) error {
			received += len(b)
			readAhead = max(readAhead, int(in.Size())-in.Len()-received*4/3)
			return nil
		})
		return err
	})
	if err != nil || received != messages*size {
		t.Fatalf("got %d bytes, %v", received, err)
	}
	if readAhead > readAheadMax {
		t.Errorf("the reader was up to %d bytes ahead", readAhead)
	}
}

func FuzzACheckedExportCanBeRead(f *testing.F) {
	var file strings.Builder
	w := NewExportWriter(&file, "1.0", time.Unix(0, 0))
	err := w.WriteStream(Describe(client.Info{Name: "a", ContentType: "application/json"}, time.Unix(0, 0)),
		func(add func([]byte) error) (End, error) { return End{}, add([]byte("1")) })
	if err = errors.Join(err, w.Close()); err != nil {
		f.Fatal(err)
	}
	f.Add(file.String())
	f.Fuzz(func(t *testing.T, text string) {
		export, err := OpenExport(strings.NewReader(text))
		if err == nil {
			err = export.Read(func(_ ExportedStream, messages Messages) error {
				_, err := messages(func([]byte) error { return nil })
				return err
			})
		} else if text != file.String() {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
	})
}
