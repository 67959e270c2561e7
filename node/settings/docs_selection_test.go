package settings

import (
	"slices"
	"strings"
	"testing"
)

func TestThePageSelectsEachSettingAtMostOnce(t *testing.T) {
	page := Document()
	head, _, _ := strings.Cut(page, "\n### ")
	var common []string
	for _, group := range commonSettings {
		common = append(common, group.keys...)
	}
	if len(common) > 30 {
		t.Errorf("got %d common settings; keep those that most installations set", len(common))
	}
	for _, key := range slices.Concat(common, tuningSettings) {
		isCommon := slices.Contains(common, key)
		hasSection := strings.Contains(page, "\n### "+code(key)+"\n") && strings.Contains(head, linkTo(key))
		hasRow := strings.Contains(page, "\n| "+code(key)+" | ")
		if hasSection != isCommon || hasRow == isCommon {
			t.Errorf("%s: got a section %v and a row %v, want %v and %v", key, hasSection, hasRow, isCommon, !isCommon)
		}
	}
}
