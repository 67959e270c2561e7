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
	seen := map[string]bool{}
	for _, key := range slices.Concat(common, tuningSettings) {
		_, section, exists := strings.Cut(page, "\n### "+code(key)+"\n\n")
		if !exists || seen[key] {
			t.Errorf("%s is no setting, or is listed twice", key)
		}
		seen[key] = true
		facts, _, _ := strings.Cut(section, "\n")
		isCommon := slices.Contains(common, key)
		if listed, marked := strings.Contains(head, linkTo(key)), strings.Contains(facts, tuningMark); listed != isCommon || marked == isCommon {
			t.Errorf("%s: got listed %v and marked %v, want %v and %v", key, listed, marked, isCommon, !isCommon)
		}
	}
}
