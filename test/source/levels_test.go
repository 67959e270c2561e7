package source

import (
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"mainstem/test/harness"
)

// storedDataCode is the code that applies old log entries or opens old data, and therefore needs every level.
var storedDataCode = []string{"stream/", "fsm/", "storage/", "node/convert/", "node/recovery/", "node/latewrites.go",
	"cluster/consensus/loglevel.go"}

// levelLimits are constants that do not stand for a feature.
var levelLimits = []string{"FeatureLevel", "OldestFeatureLevel", "OldestPeerFeatureLevel"}

var levelUse = regexp.MustCompile(`(?m)^(?:[^/\n]|/[^/\n])*?\bstream\.(\w*FeatureLevel)\b`)

// Each running member supports stream.OldestPeerFeatureLevel, so a fallback for a lower level is dead code.
func TestNoFallbackServesAnUnsupportedPeer(t *testing.T) {
	t.Parallel()
	root := harness.Root(t)
	levels := featureLevels(t, filepath.Join(root, "stream", "level.go"))
	listed := harness.Output(t, root, "go", "list", "-f", `{{range .GoFiles}}{{$.Dir}}/{{.}}{{"\n"}}{{end}}`, "./...")
	storedUses := 0
	for path := range strings.Lines(listed) {
		path = strings.TrimSpace(path)
		file, _ := filepath.Rel(root, path)
		if path == "" || strings.HasPrefix(file, "test/") {
			continue
		}
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, use := range levelUse.FindAllStringSubmatch(string(text), -1) {
			level, isConstant := levels[use[1]]
			switch {
			case !isConstant || slices.Contains(levelLimits, use[1]) || level > levels["OldestPeerFeatureLevel"]:
			case slices.ContainsFunc(storedDataCode, func(prefix string) bool { return strings.HasPrefix(file, prefix) }):
				storedUses++
			default:
				t.Errorf("%s checks stream.%s, which every supported peer has; delete the fallback", file, use[1])
			}
		}
	}
	if storedUses == 0 {
		t.Error("the test has not found the level checks of stored data, so it would miss others too")
	}
}

// featureLevels returns the values of the constants in a file.
func featureLevels(t *testing.T, path string) map[string]int64 {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, path, nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	config := types.Config{Error: func(error) {}} // The functions of the file need the rest of its package.
	checked, _ := config.Check("stream", files, []*ast.File{file}, nil)
	values := map[string]int64{}
	for _, name := range checked.Scope().Names() {
		if c, ok := checked.Scope().Lookup(name).(*types.Const); ok {
			values[name], _ = constant.Int64Val(c.Val())
		}
	}
	return values
}
