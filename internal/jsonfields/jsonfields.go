// Package jsonfields decodes the JSON objects of batched appends and fetches. It uses jx, which needs no reflection and reads
// each byte once. encoding/json takes five times as long for these bodies, and remains the choice for all others.
package jsonfields

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/go-faster/jx"
)

// Object is a struct that can be decoded.
type Object interface {
	// Field returns the destination for the field with a name, or nil for an unknown name. See Decode.
	Field(name []byte) any
}

// Value is a destination that decodes itself.
type Value interface {
	Decode(d *jx.Decoder) error
}

// Skip is the destination for a field that is ignored.
type Skip struct{}

// Decode implements Value.
func (Skip) Decode(d *jx.Decoder) error { return d.Skip() }

// Elements is the destination for an array. It returns the destination for the next element, or an error if there are too many.
type Elements func() (any, error)

// Decode implements Value.
func (next Elements) Decode(d *jx.Decoder) (err error) {
	if d.Next() != jx.Array {
		return &valueError{expected: "an array"}
	}
	number := 0
	syntaxErr := d.Arr(func(d *jx.Decoder) error {
		var into any
		if into, err = next(); err != nil {
			return err
		}
		number++
		if err = Decode(d, into); err != nil {
			err = fmt.Errorf("%w, in element %d", err, number)
		}
		return err
	})
	return cmp.Or(err, syntaxErr) // jx adds words of its own to the errors of a callback.
}

// List returns the destination for an array. The caller limits the elements of untrusted input, because tiny ones take much
// more memory than their text.
func List[T any](into *[]T) Elements {
	*into = nil
	return func() (any, error) {
		*into = append(*into, *new(T))
		return &(*into)[len(*into)-1], nil
	}
}

// Parse is Decode for a text that consists of one value.
func Parse(text []byte, into any) error {
	d := jx.DecodeBytes(text)
	if err := Decode(d, into); err != nil {
		return err
	}
	if d.Skip() != io.EOF { //nolint:errorlint // A wrapped EOF means an incomplete second value.
		return errors.New("the body continues after its JSON value; send one value")
	}
	return nil
}

// Decode decodes the next value into an Object, a Value, or a pointer to one of the types below. As in encoding/json, null
// changes nothing, and names can have upper-case letters. Invalid UTF-8 in a string becomes U+FFFD.
func Decode(d *jx.Decoder, into any) (err error) {
	if d.Next() == jx.Null {
		return d.Null()
	}
	var expected string
	switch into := into.(type) {
	case *string:
		expected = "a string"
		*into, err = d.Str()
		if !utf8.ValidString(*into) {
			*into = string([]rune(*into))
		}
	case *uint64:
		expected = "a non-negative whole number"
		*into, err = d.UInt64()
	case *uint32:
		expected = "a whole number from 0 to 4294967295"
		*into, err = d.UInt32()
	case *int64:
		expected = "a whole number"
		*into, err = d.Int64()
	case *int:
		expected = "a whole number"
		*into, err = d.Int()
	case *bool:
		expected = "true or false"
		*into, err = d.Bool()
	case *json.Number:
		expected = "a number"
		var text jx.Num
		text, err = d.Num()
		*into = json.Number(bytes.Trim(text, `"`))
	case **string:
		*into = new(string)
		return Decode(d, *into)
	case **uint64:
		*into = new(uint64)
		return Decode(d, *into)
	case Object:
		return decodeObject(d, into)
	default:
		return into.(Value).Decode(d)
	}
	if err != nil {
		return &valueError{expected: expected}
	}
	return nil
}

func decodeObject(d *jx.Decoder, o Object) (err error) {
	if d.Next() != jx.Object {
		return &valueError{expected: "an object"}
	}
	syntaxErr := d.ObjBytes(func(d *jx.Decoder, name []byte) error {
		into := o.Field(name)
		if into == nil {
			into = o.Field(bytes.ToLower(name))
		}
		if into == nil {
			err = fmt.Errorf("unknown field %.80q; correct its name, or remove it", name)
		} else if err = Decode(d, into); err != nil {
			err = inField(string(name), err)
		}
		return err
	})
	return cmp.Or(err, syntaxErr)
}

// valueError is the error for a value that is malformed, or does not suit its destination.
type valueError struct {
	path     string // the names of its field and of the fields around it
	expected string
}

func (e *valueError) Error() string {
	if e.path == "" {
		return "expected " + e.expected
	}
	return e.path + " has an invalid value; expected " + e.expected
}

// inField adds the name of a field to the error of its value.
func inField(name string, err error) error {
	if e, ok := errors.AsType[*valueError](err); ok {
		e.path = strings.TrimSuffix(name+"."+e.path, ".")
		return e
	}
	return fmt.Errorf("%s: %w", name, err)
}
