package bytesize

import "testing"

func TestShortUnits(t *testing.T) {
	for text, want := range map[string]int64{"1G": 1 << 30, "2Mi": 2 << 20, "1GB": 1e9, "512mb": 512e6, "1.5G": 3 << 29, "0.1 kib": 102,
		"010": 10, "64k": 64 << 10, "1.000": 0, "1,5G": 0, "0.0001K": 0, "1e3": 0, "G": 0, "9999999T": 0} {
		if got, err := Parse(text); got != want || (err != nil) != (want == 0) {
			t.Errorf("%q: got %d, %v, want %d", text, got, err, want)
		}
	}
}
