package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mainstem/node/settings"
)

const root = "../../.."

func TestGeneratedFilesAreUpToDate(t *testing.T) {
	files, err := generate(root)
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range files {
		got, err := os.ReadFile(filepath.Join(root, chartDir, name))
		if err != nil {
			t.Fatal(err)
		}
		if string(got) != string(want) {
			t.Errorf("%s/%s is out of date; run make docs", chartDir, name)
		}
	}
}

func TestManagedSettingsExist(t *testing.T) {
	for _, key := range managed {
		isMeant := func(s settings.Description) bool { return s.Key == key || strings.HasPrefix(s.Key, key+".") }
		if !slices.ContainsFunc(settings.Descriptions(), isMeant) {
			t.Errorf("there is no setting %s", key)
		}
	}
}

func TestValuesWithoutTypeAreRejected(t *testing.T) {
	bad := map[string]string{
		"no description":          "a: 1\n",
		"mapping without a type":  "# -- Text.\na: {}\n",
		"list without a type":     "# -- Text.\na: []\n",
		"null without a type":     "# -- Text.\na: null\n",
		"schema that is not JSON": "# -- Text.\n# @schema {x\na: 1\n",
	}
	for name, source := range bad {
		t.Run(name, func(t *testing.T) {
			v, err := parseValues([]byte(source))
			if err == nil {
				_, err = v.schema(nil)
			}
			if err == nil || !strings.Contains(err.Error(), "a: ") {
				t.Errorf("got %v, want an error that names the value", err)
			}
		})
	}
}

func TestSchemaHasValuesAndSettings(t *testing.T) {
	v, err := parseValues([]byte("a:\n  # -- Text.\n  # @schema {\"minimum\": 1}\n  b: 3\n# -- Settings.\n# @settings\nc: {}\n"))
	if err != nil {
		t.Fatal(err)
	}
	config, err := settingsSchema([]settings.Description{
		{Key: "x.y_z", Kind: "true|false", Usage: "about y"}, {Key: "storage.data_dir", Kind: "text", Usage: "e"},
	})
	if err != nil {
		t.Fatal(err)
	}
	s, err := v.schema(config)
	if err != nil {
		t.Fatal(err)
	}
	got, err := json.Marshal(s["properties"])
	if err != nil {
		t.Fatal(err)
	}
	const want = `{"a":{"additionalProperties":false,"properties":{"b":{"description":"Text.","minimum":1,` +
		`"type":"integer"}},"type":"object"},` +
		`"c":{"additionalProperties":false,"description":"Settings.","properties":{"x":{"additionalProperties":false,` +
		`"properties":{"y_z":{"description":"about y","type":"boolean"}},"type":"object"}},"type":"object"}}`
	if string(got) != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// TestNumbersAreNotTexts checks kinds for which Mainstem rejects a text in quotes.
func TestNumbersAreNotTexts(t *testing.T) {
	for kind, want := range map[string]string{"number": "integer", "port": "integer", "ratio": "number"} {
		if got := kindSchema(kind)["type"]; got != want {
			t.Errorf("%s: got type %v, want %s", kind, got, want)
		}
	}
}
