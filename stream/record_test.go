package stream

import (
	"bytes"
	"math"
	"reflect"
	"testing"
)

func encodeRecord(appends ...StoredAppend) []byte {
	b := AppendRecordHeader(nil, appends)
	for _, a := range appends {
		b = append(b, a.Data...)
	}
	return b
}

func TestRecordBytesAreGolden(t *testing.T) {
	one := encodeRecord(StoredAppend{Data: []byte("hello"), At: 1896091200250})
	many := encodeRecord(
		StoredAppend{Data: []byte("1,{},"), Messages: []uint32{2, 3}, At: 1000},
		StoredAppend{Data: append(bytes.Repeat([]byte("x"), 299), ','), Messages: []uint32{300}, At: 1000},
		StoredAppend{Data: []byte("2,"), Messages: []uint32{2}, At: 1007})
	golden(t, "records.golden", []string{"one", "many"}, map[string][]byte{"one": one, "many": many})
}

func TestNewerRecordIsAnError(t *testing.T) {
	b := encodeRecord(StoredAppend{Data: []byte("x")})
	b[0]++
	if _, err := ParseRecord(0, b); err == nil {
		t.Fatal("a newer record was accepted")
	}
}

func TestMalformedRecordsAreErrors(t *testing.T) {
	whole := encodeRecord(
		StoredAppend{Data: []byte("1,"), Messages: []uint32{2}, At: 5},
		StoredAppend{Data: []byte("22,"), Messages: []uint32{3}, At: 6})
	for n := range whole {
		if _, err := ParseRecord(0, whole[:n:n]); err == nil {
			t.Fatalf("a record with %d bytes was accepted", n)
		}
	}
	if _, err := ParseRecord(0, append(bytes.Clone(whole), 0)); err == nil {
		t.Fatal("an additional byte was accepted")
	}
	// The sum of these lengths overflows to the correct value.
	wraps := []byte{recordVersion, 2, 0, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1, 0, 0, 4, 0, 0, 'a', 'b', 'c'}
	if r, err := ParseRecord(0, wraps); err == nil {
		t.Fatalf("lengths greater than the data were accepted: %+v", r)
	}
}

func FuzzRecord(f *testing.F) {
	f.Add([]byte{1, 2, 3}, uint64(0), 10)
	f.Add([]byte{200, 1, 1, 50}, uint64(1<<40), 1)
	f.Add([]byte{5}, uint64(7), 0)
	f.Add([]byte{9, 9, 9, 9}, uint64(7), -3)
	f.Fuzz(func(t *testing.T, sizes []byte, start uint64, limit int) {
		if len(sizes) == 0 || len(sizes) > 40 {
			return
		}
		start %= offsetMax
		appends := make([]StoredAppend, len(sizes))
		var all []byte
		for i, size := range sizes {
			n := int(size) + 1
			a := StoredAppend{Data: bytes.Repeat([]byte{byte('a' + i)}, n), At: Time(i * int(size))}
			if n > 1 && size%2 == 0 {
				a.Messages = []uint32{1, uint32(n - 1)}
			}
			appends[i], all = a, append(all, a.Data...)
		}
		r, err := ParseRecord(start, encodeRecord(appends...))
		if err != nil || r.Start != start || r.End() != start+uint64(len(all)) || !bytes.Equal(r.Data, all) {
			t.Fatalf("%+v, %v", r, err)
		}
		begins, ends := map[uint64]int{}, map[uint64]bool{}
		pos := start
		for i, a := range appends {
			begins[pos] = i
			pos += uint64(len(a.Data))
			ends[pos] = true
		}
		i := 0
		r.EachAppend(func(from, to uint64, at Time) bool {
			if begins[from] != i || to != from+uint64(len(appends[i].Data)) || at != appends[i].At {
				t.Fatalf("append %d is at %d to %d, time %d", i, from, to, at)
			}
			i++
			return true
		})
		if i != len(appends) {
			t.Fatalf("%d appends, want %d", i, len(appends))
		}
		for p := start; p <= r.End()+1; p++ {
			if got := r.IsAppendEnd(p); got != ends[p] {
				t.Fatalf("IsAppendEnd(%d) = %v, want %v", p-start, got, ends[p])
			}
			a, ok := r.PrefixAt(p, math.MaxUint64)
			i, want := begins[p]
			if ok != want || ok && !reflect.DeepEqual(a, appends[i]) {
				t.Fatalf("PrefixAt(%d) = %+v, %v; want %v", p-start, a, ok, want)
			}
			if want {
				if got, end := r.ChunkEnd(p, limit), modelChunkEnd(appends[i:], p, limit); got != end {
					t.Fatalf("ChunkEnd(%d, %d) = %d, want %d", p-start, limit, got-start, end-start)
				}
				if got := r.Slice(p, r.End()); !bytes.Equal(got, all[p-start:]) {
					t.Fatalf("Slice(%d) = %q", p-start, got)
				}
			}
		}
	})
}

// modelChunkEnd returns the end of a chunk: complete appends up to the limit, but at least one.
func modelChunkEnd(appends []StoredAppend, pos uint64, limit int) uint64 {
	used := 0
	for i, a := range appends {
		if i > 0 && used+len(a.Data) > limit {
			break
		}
		used += len(a.Data)
	}
	return pos + uint64(used)
}

func FuzzParseRecord(f *testing.F) {
	f.Add(encodeRecord(
		StoredAppend{Data: []byte("1,"), Messages: []uint32{2}, At: 5},
		StoredAppend{Data: []byte("22,"), Messages: []uint32{3}, At: 6}))
	f.Add([]byte{recordVersion, 2, 0, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1, 0, 0, 4, 0, 0, 'a', 'b', 'c'})
	f.Add(encodeRecord(StoredAppend{Data: []byte("1,"), Messages: []uint32{200}}))
	f.Add([]byte{archivedRecordVersion, 1, 0, 3, 0, 0})
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := ParseRecord(100, b)
		if err != nil {
			return
		}
		end := uint64(100)
		r.EachAppend(func(from, to uint64, _ Time) bool {
			if from != end || to < from {
				t.Fatalf("%x: append from %d to %d after %d", b, from, to, end)
			}
			end = to
			r.PrefixAt(from, math.MaxUint64)
			r.IsAppendEnd(to)
			r.ChunkEnd(from, 10)
			if !r.IsArchived() {
				r.Slice(from, to)
			}
			return true
		})
		if end != r.End() {
			t.Fatalf("%x: the appends end at %d, the record at %d", b, end, r.End())
		}
	})
}
