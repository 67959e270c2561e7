package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"mainstem/node/settings"
)

// chartDir is relative to the root of the repository.
const chartDir = "deploy/helm/mainstem"

func main() {
	if err := run("."); err != nil {
		fmt.Fprintln(os.Stderr, "gen:", err)
		os.Exit(1)
	}
}

// copied returns the files that are copied into the chart, by their name in the chart.
func copied() map[string]string {
	return map[string]string{
		"files/mainstem.rules.yml": "deploy/prometheus/mainstem.rules.yml",
		"files/mainstem.json":      "deploy/grafana/mainstem.json",
	}
}

// run writes all generated files. root is the root of the repository.
func run(root string) error {
	files, err := generate(root)
	if err != nil {
		return err
	}
	for name, content := range files {
		path := filepath.Join(root, chartDir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return fmt.Errorf("write %s: %w", name, err)
		}
		if err := os.WriteFile(path, content, 0o644); err != nil {
			return fmt.Errorf("write %s: %w", name, err)
		}
	}
	return nil
}

// generate returns the content of all generated files by their name in the chart.
func generate(root string) (map[string][]byte, error) {
	source, err := os.ReadFile(filepath.Join(root, chartDir, "values.yaml"))
	if err != nil {
		return nil, fmt.Errorf("read values: %w", err)
	}
	config, err := settingsSchema(settings.Descriptions())
	if err != nil {
		return nil, fmt.Errorf("settings: %w", err)
	}
	values, err := parseValues(source)
	if err != nil {
		return nil, fmt.Errorf("values.yaml: %w", err)
	}
	schema, err := renderSchema(values, config)
	if err != nil {
		return nil, err
	}
	var readme bytes.Buffer
	writeReadme(&readme, values)
	files := map[string][]byte{"values.schema.json": schema, "README.md": readme.Bytes()}
	for name, from := range copied() {
		if files[name], err = os.ReadFile(filepath.Join(root, from)); err != nil {
			return nil, fmt.Errorf("copy a file into the chart: %w", err)
		}
	}
	return files, nil
}

func renderSchema(values *value, config schema) ([]byte, error) {
	s, err := values.schema(config)
	if err != nil {
		return nil, fmt.Errorf("values.yaml: %w", err)
	}
	s["$schema"] = "http://json-schema.org/draft-07/schema#"
	s["title"] = "Values of the chart mainstem"
	// A parent chart passes down its global values, and the value that is the condition of its dependency.
	s["properties"].(schema)["global"] = schema{"type": "object"}
	s["properties"].(schema)["enabled"] = schema{"type": "boolean"}
	out, err := json.MarshalIndent(s, "", "  ")
	if err != nil {
		return nil, fmt.Errorf("encode schema: %w", err)
	}
	return append(out, '\n'), nil
}

// writeReadme writes README.md with a row for each value.
func writeReadme(w io.Writer, values *value) {
	fmt.Fprint(w, readmeHead)
	values.eachLeaf(func(v *value) {
		fmt.Fprintf(w, "| `%s` | %s | `%s` | %s |\n", v.path, v.kind(), v.defaultJSON(), v.description)
	})
}

const readmeHead = "# The Helm chart\n\n" +
	"`helm install mainstem deploy/helm/mainstem` creates a cluster of three nodes, each with its own volume.\n" +
	"[docs/guides/kubernetes.md](../../../docs/guides/kubernetes.md) explains upgrades, scaling, and which values cannot\n" +
	"change later.\n\n" +
	"Write the settings of Mainstem below `config`, with the keys from\n" +
	"[docs/configuration.md](../../../docs/configuration.md). Helm rejects unknown keys.\n\n" +
	"`make docs` generates this page from values.yaml.\n\n" +
	"| value | type | default | description |\n|---|---|---|---|\n"
