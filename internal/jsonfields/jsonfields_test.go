package jsonfields_test

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"mainstem/internal/jsonfields"
)

type order struct {
	Name  string
	Note  *string
	Count uint64
	Paid  bool
	Price json.Number
	Lines []uint64
}

func (o *order) Field(name []byte) any {
	switch string(name) {
	case "name":
		return &o.Name
	case "note":
		return &o.Note
	case "count":
		return &o.Count
	case "paid":
		return &o.Paid
	case "price":
		return &o.Price
	case "lines":
		return jsonfields.List(&o.Lines)
	}
	return nil
}

var valid = []string{
	`{}`, ` { "name" : "a\"\u00e4\ud83d\ude00\ud83d" , "count" : 18446744073709551615 } `, `null`,
	`{"Name":"a","PAID":true}`, `{"name":null,"note":null,"lines":null}`, `{"note":"","lines":[1,2,3]}`,
	`{"price":"12"}`, `{"price":1.5e3}`, `{"n\u0061me":"a"}`, "{\"name\":\"a\xff\xfe\"}",
}

var invalid = map[string]string{
	``: "expected an object", `[]`: "expected an object", `{"name":1}`: "name has an invalid value; expected a string",
	`{"nmae":"a"}`: `unknown field "nmae"`, `{"count":-1}`: "count has", `{"count":1.5}`: "count has", `{"count":01}`: "count has",
	`{"count":18446744073709551616}`: "count has", `{"lines":[1,"2"]}`: "lines has", `{"lines":{}}`: "expected an array",
	`{"name":"a",}`: "field name", `{"name":"a"`: "EOF", "{\"name\":\"\n\"}": "name has",
	`{}{}`: "continues", `{}"`: "continues", `{}]`: "continues", `{}-`: "continues", `{}t`: "continues", `{}[`: "continues",
}

func TestValidTextsDecodeAsInPackageJSON(t *testing.T) {
	for _, text := range valid {
		var got, want order
		if err := json.Unmarshal([]byte(text), &want); err != nil {
			t.Fatal(err)
		}
		if err := jsonfields.Parse([]byte(text), &got); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v and %v, want %+v", text, got, err, want)
		}
	}
}

func TestAnErrorNamesTheFault(t *testing.T) {
	for text, want := range invalid {
		if err := jsonfields.Parse([]byte(text), new(order)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %s", text, err, want)
		}
	}
}

func FuzzOnlyJSONIsAccepted(f *testing.F) {
	for _, text := range valid {
		f.Add([]byte(text))
	}
	for text := range invalid {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		if jsonfields.Parse(text, new(order)) == nil && !json.Valid(text) {
			t.Fatalf("%q was accepted", text)
		}
	})
}
