package body

import (
	"encoding/json"
	"testing"
)

func FuzzOnlyTheCommasBetweenValuesCount(f *testing.F) {
	for _, text := range []string{"", "a,b,c,d", `",",`, `\`, `\",,,`, "\xff,,,"} {
		f.Add(text, uint8(2))
	}
	f.Fuzz(func(t *testing.T, text string, commas uint8) {
		HasMoreValues([]byte(text), int(commas))
		list := make([]map[string]string, int(commas)+1)
		for i := range list {
			list[i] = map[string]string{text: text}
		}
		encoded, _ := json.Marshal(list)
		if HasMoreValues(encoded, int(commas)) || commas > 0 && !HasMoreValues(encoded, int(commas)-1) {
			t.Fatalf("%s does not count as %d commas", encoded, commas)
		}
	})
}
