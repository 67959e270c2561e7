package filewatch_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/internal/filewatch"
)

// invalid is the content that Apply rejects.
const invalid = "invalid"

// recorder records the callbacks of a Watcher.
type recorder struct {
	paths      []string
	attempts   []string // content with which Apply was called
	applied    int
	rejections []string
	config     filewatch.Config
}

func newRecorder(t *testing.T, contents ...string) *recorder {
	t.Helper()
	w := &recorder{}
	dir := t.TempDir()
	for i, content := range contents {
		w.paths = append(w.paths, filepath.Join(dir, string(rune('a'+i))))
		w.write(t, i, content)
		w.config.Files = append(w.config.Files, filewatch.File{Path: w.paths[i], BytesMax: 64})
	}
	w.config.Apply = func(content [][]byte) error {
		var all []string
		for _, b := range content {
			all = append(all, string(b))
		}
		w.attempts = append(w.attempts, strings.Join(all, "|"))
		if slices.Contains(all, invalid) {
			return errors.New("the content is invalid")
		}
		return nil
	}
	w.config.Applied = func() { w.applied++ }
	w.config.Rejected = func(err error) { w.rejections = append(w.rejections, err.Error()) }
	return w
}

func (w *recorder) write(t *testing.T, i int, content string) {
	t.Helper()
	if err := os.WriteFile(w.paths[i], []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

// run opens a Watcher in virtual time and calls do. Each call of tick lets one interval pass.
func (w *recorder) run(t *testing.T, do func(tick func())) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		watcher, err := filewatch.Open(w.config)
		if err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { defer close(done); watcher.Run(ctx) }()
		time.Sleep(time.Second / 2) // Each tick ends between two checks.
		do(func() { time.Sleep(time.Second); synctest.Wait() })
		stop()
		<-done
	})
}

func TestUnchangedFilesAreAppliedOnce(t *testing.T) {
	w := newRecorder(t, "one", "two")
	w.run(t, func(tick func()) {
		for range 5 {
			tick()
		}
		w.write(t, 0, "one") // new modification time, same content
		tick()
	})
	if want := []string{"one|two"}; !slices.Equal(w.attempts, want) || w.applied != 0 || len(w.rejections) != 0 {
		t.Fatalf("Apply got %q, %d changes, rejections %q; want %q and no changes or rejections", w.attempts, w.applied,
			w.rejections, want)
	}
}

func TestAChangeOfAnyFileIsApplied(t *testing.T) {
	w := newRecorder(t, "one", "two")
	w.run(t, func(tick func()) {
		w.write(t, 1, "three")
		tick()
		tick()
		w.write(t, 0, "onet") // a byte moved from one file to the other is a change too
		w.write(t, 1, "hree")
		tick()
	})
	if want := []string{"one|two", "one|three", "onet|hree"}; !slices.Equal(w.attempts, want) || w.applied != 2 {
		t.Fatalf("Apply got %q, %d changes; want %q and 2", w.attempts, w.applied, want)
	}
}

func TestAHalfWrittenFileIsNotApplied(t *testing.T) {
	w := newRecorder(t, "one two")
	w.run(t, func(tick func()) {
		w.write(t, 0, "one")
		time.Sleep(time.Second/2 + time.Millisecond) // The watcher has just read the file.
		w.write(t, 0, "one two three")
		tick()
	})
	if want := []string{"one two", "one two three"}; !slices.Equal(w.attempts, want) {
		t.Fatalf("Apply got %q, want %q", w.attempts, want)
	}
}

func TestInvalidContentIsReportedOnceUntilItWasValidAgain(t *testing.T) {
	w := newRecorder(t, "one")
	w.run(t, func(tick func()) {
		w.write(t, 0, invalid)
		tick()
		tick()
		w.write(t, 0, "one") // the content in use: valid, and no change
		tick()
		w.write(t, 0, invalid)
		tick()
		if err := os.Remove(w.paths[0]); err != nil {
			t.Fatal(err)
		}
		tick()
		tick()
		w.write(t, 0, "two")
		tick()
	})
	if want := []string{"one", invalid, invalid, "two"}; !slices.Equal(w.attempts, want) {
		t.Errorf("Apply got %q, want %q", w.attempts, want)
	}
	if len(w.rejections) != 3 || w.rejections[0] != "the content is invalid" ||
		w.rejections[1] != "the content is invalid" || !strings.Contains(w.rejections[2], "no such file") {
		t.Errorf("rejections %q; want the invalid content twice and the missing file once", w.rejections)
	}
	if w.applied != 1 {
		t.Errorf("%d changes, want 1", w.applied)
	}
}

func TestOpenDistinguishesReadErrors(t *testing.T) {
	w := newRecorder(t, invalid)
	var readErr *filewatch.ReadError
	if _, err := filewatch.Open(w.config); err == nil || errors.As(err, &readErr) {
		t.Errorf("invalid content: got %v, want the error of Apply", err)
	}
	w.write(t, 0, strings.Repeat("x", 65))
	w.config.Files[0].Name = "the.setting"
	if _, err := filewatch.Open(w.config); !errors.As(err, &readErr) ||
		!strings.HasPrefix(err.Error(), "the.setting: ") || !strings.Contains(err.Error(), "limit of 64 bytes") {
		t.Errorf("a file above the limit: got %v", err)
	}
	w.config.Files = append(w.config.Files, filewatch.File{Name: "another.setting", Path: w.paths[0] + ".none"})
	if _, err := filewatch.Open(w.config); !errors.As(err, &readErr) ||
		!strings.Contains(err.Error(), "the.setting: ") || !strings.Contains(err.Error(), "another.setting: open ") {
		t.Errorf("two files that cannot be read: got %v, want both named", err)
	}
}

func TestNoFiles(t *testing.T) {
	w := newRecorder(t)
	w.run(t, func(tick func()) { tick() })
	if want := []string{""}; !slices.Equal(w.attempts, want) {
		t.Fatalf("Apply got %q, want one call without content", w.attempts)
	}
}
