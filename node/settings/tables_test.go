package settings

import (
	"reflect"
	"strings"
	"testing"

	"github.com/pelletier/go-toml/v2"
)

type route struct {
	Path    string
	Methods []string
	Bytes   int64
}

func routeSetting(field *[]route) setting {
	return setting{key: "test.routes", value: tables(field, func(r *route) []column {
		return []column{
			{name: "path", value: text(&r.Path), required: true},
			{name: "methods", value: choices(&r.Methods, "get", "put")},
			{name: "bytes", value: size(&r.Bytes, 1, 1<<40)},
		}
	}, nil)}
}

// readRoutes returns the routes in a file, and their text.
func readRoutes(t *testing.T, file string) (routes []route, text string, err error) {
	t.Helper()
	var parsed map[string]any
	if err := toml.Unmarshal([]byte(file), &parsed); err != nil {
		t.Fatal(err)
	}
	values, s := map[string]any{}, routeSetting(&routes)
	flatten(values, "", parsed)
	l := fileLayer([]setting{s}, "file", values)
	if len(l.problems) > 0 {
		return nil, "", l.problems[0]
	}
	err = s.value.set(l.texts[s.key])
	return routes, l.texts[s.key], err
}

func TestTablesHaveTheSameValueInEachForm(t *testing.T) {
	want := []route{{Path: `a,'b"`, Methods: []string{"get", "put"}}, {Path: "c", Bytes: 1 << 33}}
	got, text, err := readRoutes(t, "[[test.routes]]\npath = \"a,'b\\\"\"\nmethods = ['GET', 'put']\n"+
		"[[test.routes]]\npath = 'c'\nbytes = 8589934592\n")
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("got %v, %v; want %v", got, err, want)
	}
	inJSON := `[{"path": "a,'b\"", "methods": ["get", "put"], "bytes": null}, {"path": "c", "bytes": 8589934592}]`
	for _, text := range []string{text, inJSON} {
		if err := routeSetting(&got).value.set(text); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%s: got %v, %v; want %v", text, got, err, want)
		}
		shown := tablesAsTOML(text)
		got, _, err := readRoutes(t, "test.routes = "+shown)
		if err != nil || !reflect.DeepEqual(got, want) || strings.Contains(shown, "\n") {
			t.Fatalf("%s: got %v, %v; want %v", shown, got, err, want)
		}
	}
	if got, text, err := readRoutes(t, "test.routes = []"); err != nil || got != nil || text != "[]" {
		t.Fatalf("got %v, %q, %v; want an empty array, which overrides other layers", got, text, err)
	}
}

func TestInvalidTablesAreExplained(t *testing.T) {
	for file, want := range map[string]string{
		"[test.routes]\npath = 'a'":                              "write [[test.routes]]",
		"[test.routes]":                                          "[[",
		"test.routes = ['a']":                                    "not an array of tables",
		"[[test.routes]]\npath = 'a'\n[[test.routes]]":           "table 2: path is missing",
		"[[test.routes]]\npth = 'a'":                             "did you mean path?",
		"[[test.routes]]\npath = 'a'\nlog_level = 'info'":        "the keys are path, methods, bytes",
		"[[test.routes]]\npath = 1":                              "table 1: path: 1 has the wrong type",
		"[[test.routes]]\npath = 'a'\nmethods = ['get,put']":     "contains a comma",
		"[[test.routes]]\npath = 'a'\nmethods = ['get', 'post']": `methods: "post" is not one of`,
	} {
		if _, _, err := readRoutes(t, file); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", file, err, want)
		}
	}
}
