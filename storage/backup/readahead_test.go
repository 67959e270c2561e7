package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mainstem/storage/objectstore"
	"mainstem/test/tiers"
)

// impatientNode sends a response, and ends it if a minute passes in which less than 1 MiB is read.
type impatientNode struct {
	response   io.Reader
	progressAt time.Time
	received   int
}

func (n *impatientNode) Open(context.Context, Request) (io.ReadCloser, error) {
	n.progressAt = time.Now()
	return io.NopCloser(n), nil
}

func (n *impatientNode) Read(into []byte) (int, error) {
	if time.Since(n.progressAt) > time.Minute {
		return 0, errors.New("the node has ended the backup")
	}
	count, err := n.response.Read(into)
	if n.received += count; n.received >= 1<<20 {
		n.progressAt, n.received = time.Now(), 0
	}
	return count, err
}

// slowStore needs 70 s to find out that an object is missing, and 100 s for an upload.
type slowStore struct{ objectstore.Directory }

func (s slowStore) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	time.Sleep(70 * time.Second)
	return s.Directory.Get(ctx, name)
}

func (s slowStore) Put(ctx context.Context, name string, content []byte) error {
	time.Sleep(100 * time.Second)
	return s.Directory.Put(ctx, name, content)
}

func TestASlowStoreDoesNotEndABackup(t *testing.T) {
	tiers.Require(t, tiers.CI)
	f, part := newFixture(t), make([]byte, 256<<10)
	for range objectBytes/len(part) + 8 {
		copy(part, rand.Text())
		f.append("s", string(part))
	}
	response, err := f.Open(t.Context(), Request{})
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		store := slowStore{objectstore.Directory(f.dir)}
		if _, err := Create(t.Context(), store, &impatientNode{response: response}, CreateConfig{}); err != nil {
			t.Fatal(err)
		}
	})
	requireEqual(t, walk(t, f.load(""), nil), f.pairs())
}

func TestReadingAheadHasALimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := aheadReader{from: rand.Reader}
		err := r.during(func() error { time.Sleep(time.Hour); return io.ErrClosedPipe })
		if !errors.Is(err, io.ErrClosedPipe) || r.ahead.Len() != aheadBytesMax {
			t.Fatalf("got %v and %d bytes, want the error of the call and %d", err, r.ahead.Len(), aheadBytesMax)
		}
	})
}

// consumer is a program behind a pipe. It pauses after each burst of bytes.
type consumer struct {
	burst, received int
	pause           time.Duration
}

func (c *consumer) Write(b []byte) (int, error) {
	for c.received += len(b); c.received >= c.burst; c.received -= c.burst {
		time.Sleep(c.pause)
	}
	return len(b), nil
}

func TestOnlyAPipeThatHangsEndsABackup(t *testing.T) {
	f, part := newFixture(t), make([]byte, 256<<10)
	for range objectBytes/len(part) + 48 {
		rand.Read(part[:len(part)/4])
		f.append("s", string(part))
	}
	for name, c := range map[string]struct {
		consumer
		wantEnd bool
	}{
		"slow":      {consumer{burst: 4 << 10, pause: time.Second / 8}, false},
		"in bursts": {consumer{burst: 1 << 20, pause: 32 * time.Second}, false},
		"hangs":     {consumer{burst: 3 << 20, pause: 65 * time.Second}, true},
	} {
		response, err := f.Open(t.Context(), Request{})
		if err != nil {
			t.Fatal(err)
		}
		synctest.Test(t, func(t *testing.T) {
			pipe := &Pipe{Writer: &c.consumer}
			store, _ := objectstore.OpenForWriting("-", objectstore.Config{Stdout: pipe})
			_, err := Create(t.Context(), store, &impatientNode{response: response}, CreateConfig{Pipe: pipe})
			if (err != nil) != c.wantEnd || err != nil && !strings.Contains(err.Error(), "pipe has accepted nothing") {
				t.Errorf("%s: got %v", name, err)
			}
		})
	}
}
