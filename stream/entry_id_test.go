package stream

import "testing"

func TestEntryIDs(t *testing.T) {
	id := IdentifyEntry(1042, []byte("123456789"))
	if id.String() != "1042-e3069283" { // the check value of CRC-32C
		t.Fatalf("got %s", id)
	}
	if got, err := ParseEntryID(id.String()); got != id || err != nil {
		t.Fatalf("got %v, %v", got, err)
	}
	for _, s := range []string{"", "1042", "1042-", "-e3069283", "01-e3069283", "1-E3069283", "1-3069283",
		"1-e3069283 ", "x-e3069283"} {
		if got, err := ParseEntryID(s); err == nil {
			t.Errorf("%q was parsed as %s", s, got)
		}
	}
}
