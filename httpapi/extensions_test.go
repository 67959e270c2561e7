package httpapi_test

import (
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"mainstem/httpapi"
)

func TestTheServerAnnouncesTheDocumentedExtensions(t *testing.T) {
	page, err := os.ReadFile("../docs/http-api.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Extensions\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var documented []string
	for _, row := range regexp.MustCompile("(?m)^\\| `([a-z-]+)` \\|").FindAllStringSubmatch(section, -1) {
		documented = append(documented, row[1])
	}
	for _, tt := range []struct {
		cfg    httpapi.Config
		absent []string
	}{
		{httpapi.Config{}, []string{"state-offsets", "wake-options", "consumers", "fetch"}},
		{httpapi.Config{DisableCompression: true, StateOffsets: true}, []string{"compression", "wake-options", "consumers", "fetch"}},
	} {
		names := slices.DeleteFunc(slices.Clone(documented), func(name string) bool { return slices.Contains(tt.absent, name) })
		_, s, _ := newChat(t, tt.cfg)
		do(s, "HEAD", chatPath, "").want(t, http.StatusOK, "Stream-Extensions", strings.Join(names, ", "))
		do(s, "OPTIONS", chatPath, "").want(t, http.StatusNoContent, "Stream-Extensions", strings.Join(names, ", "))
	}
}
