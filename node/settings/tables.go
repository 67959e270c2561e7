package settings

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pelletier/go-toml/v2"
)

// tablesKind is the kind of a setting that a file contains as [[KEY]].
const tablesKind = "tables"

// column is a key in each table of an array of tables.
type column struct {
	name     string
	value    value // stores in a field of the element
	required bool
	usage    string // sentences for operators
}

// tables accepts an array of tables. columns returns the keys of a table, whose values are stored in the
// element. check, which can be nil, completes and checks an element after that.
//
// The text of the setting is the array in JSON or as a TOML value, so that a variable can contain it. A later
// layer replaces the whole array, because the order of the tables can matter.
func tables[T any](field *[]T, columns func(*T) []column, check func(*T) error) value {
	return value{kind: tablesKind, columns: columns(new(T)), set: func(s string) error {
		given, err := parseTables(s)
		if err != nil {
			return err
		}
		var elements []T
		for i, table := range given {
			var element T
			err := setColumns(columns(&element), table)
			if err == nil && check != nil {
				err = check(&element)
			}
			if err != nil {
				return fmt.Errorf("table %d: %w", i+1, err)
			}
			elements = append(elements, element)
		}
		*field = elements
		return nil
	}}
}

func parseTables(text string) ([]map[string]any, error) {
	var fromJSON []map[string]any
	if json.Unmarshal([]byte(text), &fromJSON) == nil {
		return fromJSON, nil
	}
	var fromTOML map[string][]map[string]any
	if toml.Unmarshal([]byte("v = "+text), &fromTOML) == nil && len(fromTOML) == 1 {
		return fromTOML["v"], nil
	}
	return nil, errors.New(`the value is not an array of tables; write [{key = "text"}, …], or the same in JSON`)
}

func setColumns(columns []column, table map[string]any) error {
	names := make([]string, len(columns))
	for i, c := range columns {
		names[i] = c.name
	}
	for _, name := range slices.Sorted(maps.Keys(table)) {
		if slices.Contains(names, name) {
			continue
		}
		if similar := mostSimilar(name, names); similar != "" {
			return fmt.Errorf("unknown key %q; did you mean %s?", name, similar)
		}
		return fmt.Errorf("unknown key %q; the keys are %s, and other settings need their own section",
			name, strings.Join(names, ", "))
	}
	for _, c := range columns {
		if given := table[c.name]; given != nil {
			if err := c.set(given); err != nil {
				return fmt.Errorf("%s: %w", c.name, err)
			}
		} else if c.required {
			return fmt.Errorf("%s is missing", c.name)
		}
	}
	return nil
}

func (c column) set(given any) error {
	array, _ := given.([]any)
	for _, element := range array {
		// The parser of a list would split the element, and so give it another meaning.
		if text, _ := element.(string); strings.Contains(text, ",") {
			return fmt.Errorf("%q contains a comma; write each element in its own quotes, and a comma in a name "+
				"as %%2C", text)
		}
	}
	text, err := c.value.fromFile(given)
	if err != nil {
		return err
	}
	return c.value.set(c.value.usualSpelling(text))
}

// tablesText returns the text of an array of tables in a file.
func tablesText(array []any) (string, error) {
	var b strings.Builder
	if err := toml.NewEncoder(&b).SetTablesInline(true).Encode(map[string]any{"v": array}); err != nil {
		return "", err
	}
	return strings.TrimSpace(strings.TrimPrefix(b.String(), "v = ")), nil
}

// tablesAsTOML returns a valid text of an array of tables as a TOML value in one line.
func tablesAsTOML(text string) string {
	given, err := parseTables(text)
	if err != nil {
		return text
	}
	array := make([]any, len(given))
	for i, table := range given {
		maps.DeleteFunc(table, func(_ string, v any) bool { return v == nil })
		array[i] = table
	}
	if converted, err := tablesText(array); err == nil {
		return converted
	}
	return text
}

// enclosingTables returns the key of the array of tables below which a key is, or "". A file has such a key if
// the header of a table has single brackets.
func enclosingTables(rows []setting, key string) string {
	for _, s := range rows {
		if s.value.kind == tablesKind && strings.HasPrefix(key, s.key+".") {
			return s.key
		}
	}
	return ""
}
