// Package scenario reports the results of an application to its test. The files beside this one do so for JavaScript
// and Python.
package scenario

import (
	"encoding/json"
	"os"
)

// Check reports a result. The test compares both values as JSON, so the scenario continues after a wrong one.
func Check(name string, got, want any) {
	Must(json.NewEncoder(os.Stdout).Encode(map[string]any{"check": name, "got": got, "want": want}))
}

// Must ends the application after an error.
func Must(err error) {
	if err != nil {
		panic(err)
	}
}

// Value is Must for a call that also returns a value.
func Value[T any](value T, err error) T {
	Must(err)
	return value
}
