package body

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

// DecodeKnownFields is json.Unmarshal for a body in which a misspelt field must not be ignored.
func DecodeKnownFields(text []byte, into any) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if err := d.Decode(into); err != nil {
		if name, ok := strings.CutPrefix(err.Error(), "json: unknown field "); ok { // This error has no type.
			return fmt.Errorf("unknown field %.80s; correct its name, or remove it", name)
		}
		return err
	}
	if len(bytes.TrimSpace(text[d.InputOffset():])) > 0 {
		return errors.New("the body continues after its JSON object; send one object")
	}
	return nil
}
