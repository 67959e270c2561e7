package datadir

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"mainstem/internal/durable"
)

func TestDamageIsStored(t *testing.T) {
	fs, dir := vfs.NewMem(), Dir("data")
	if err := durable.MakeDir(fs, string(dir)); err != nil {
		t.Fatal(err)
	}
	if err := CheckUndamaged(fs, dir); err != nil {
		t.Fatal(err)
	}
	want := Damage{What: "it differs", Index: 7, Range: "a to b"}
	if err := SaveDamage(fs, dir, want); err != nil {
		t.Fatal(err)
	}
	var got Damage
	content, err := durable.ReadFile(fs, dir.damage(), damageBytesMax)
	if err = errors.Join(err, json.Unmarshal(content, &got)); err != nil || got != want {
		t.Fatalf("got %+v, %v", got, err)
	}
	if err := CheckUndamaged(fs, dir); !errors.Is(err, durable.ErrCorrupt) || !strings.Contains(err.Error(), "it differs") {
		t.Fatalf("got %v", err)
	}
	if err := durable.WriteFile(fs, dir.damage(), nil); err != nil { // invalid content
		t.Fatal(err)
	}
	if err := CheckUndamaged(fs, dir); !errors.Is(err, durable.ErrCorrupt) {
		t.Fatalf("an empty file: got %v", err)
	}
}
