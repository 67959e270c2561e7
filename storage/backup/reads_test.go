package backup

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"

	"mainstem/stream"
)

// countingStore counts the bytes that are read.
type countingStore struct {
	Store
	bytes int64
}

func (s *countingStore) Write(p []byte) (int, error) {
	s.bytes += int64(len(p))
	return len(p), nil
}

func (s *countingStore) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	r, err := s.Store.Get(ctx, name)
	return struct {
		io.Reader
		io.Closer
	}{io.TeeReader(r, s), r}, err
}

// The records fill two objects, and the names have another order than the records.
func TestReadersOfAllStreamsReadEachObjectAboutOnce(t *testing.T) {
	const streams, size = 300, objectBytes / 250
	f, want, source := newFixture(t), map[stream.Name]string{}, rand.NewChaCha8([32]byte{})
	add := func(name stream.Name, n int) {
		data := make([]byte, n)
		source.Read(data)
		f.append(name, string(data))
		want[name] += string(data)
	}
	for _, i := range rand.New(source).Perm(streams) {
		add(stream.Name(fmt.Sprint(i)), size)
	}
	f.create()
	for i := range streams / 3 {
		add(stream.Name(fmt.Sprint(3*i)), 1000)
	}
	for i, from := range []stream.Name{"7", "7", "6", "200"} { // Forks read earlier records, also twice.
		name := stream.Name(fmt.Sprint("fork", i))
		f.states[name] = &stream.State{Incarnation: uint64(len(f.states) + 1), OwnStart: size, End: size,
			Inherited: []stream.Span{{Incarnation: f.states[from].Incarnation, To: size}}}
		want[name] = want[from][:size]
		add(name, 10)
	}
	f.create()
	c := f.load("")
	store := &countingStore{Store: c.store}
	c.store = store
	measure := func(name string, passes float64, err error) {
		t.Helper()
		if got := float64(store.bytes) / float64(c.Bytes()); err != nil || got > passes {
			t.Errorf("%s has read the backup %.2f times, want at most %.1f; error: %v", name, got, passes, err)
		}
		store.bytes = 0
	}
	measure("a restore", 1.1, c.Walk(t.Context(), nil, func(_, _ []byte) error { return nil }))
	_, err := c.Verify(t.Context(), nil)
	measure("a verification", 2.1, err)
	restore := func(isFork bool) error {
		return c.Streams(t.Context(), func(name stream.Name) bool { return (name[0] == 'f') == isFork }, func(s Stream) error {
			got := ""
			err := c.ReadStream(t.Context(), s, 1<<20, func(data []byte) error { got += string(data); return nil })
			if got != want[s.Name] {
				t.Errorf("%s: got %d bytes, which are not its %d", s.Name, len(got), len(want[s.Name]))
			}
			delete(want, s.Name)
			return err
		})
	}
	measure("a restore of single streams", 1.1, restore(false))
	measure("a restore of four forks", 4, restore(true))
	if len(want) > 0 {
		t.Fatalf("%d streams were not restored", len(want))
	}
}

// A restore can replace a stream only after its forks.
func TestForksPrecedeTheirSources(t *testing.T) {
	f := newFixture(t)
	for _, s := range [][2]stream.Name{{"m"}, {"z"}, {"x", "m"}, {"a", "x"}, {"n", "m"}, {"b"}} {
		if f.append(s[0], "data"); s[1] != "" {
			f.states[s[0]].Origin = &stream.Origin{Source: s[1]}
			f.append(s[0], "more") // It stores the state.
		}
	}
	f.create()
	var got []stream.Name
	err := f.load("").Streams(t.Context(), func(stream.Name) bool { return true }, func(s Stream) error {
		got = append(got, s.Name)
		return nil
	})
	if want := "[z a n b x m]"; err != nil || fmt.Sprint(got) != want {
		t.Fatalf("got %v and %v, want %s", got, err, want)
	}
}
