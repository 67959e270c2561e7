package stream

import (
	"reflect"
	"testing"
)

// The test uses reflection, so that it also covers fields that are added later.
func TestEqualExceptEndComparesAllOtherFields(t *testing.T) {
	full := State{ClosedBy: &Producer{ID: "p", Epoch: 1, Seq: 2}, Inherited: []Span{{1, 0, 4}, {2, 4, 9}},
		Origin: &Origin{Source: "s", SubOffset: 3}}
	for name, base := range map[string]State{"of zeros": {}, "of a closed fork": full} {
		t.Run(name, func(t *testing.T) {
			var walk func(path string, at func(*State) reflect.Value)
			walk = func(path string, at func(*State) reflect.Value) {
				if v := at(&base); v.Kind() == reflect.Struct {
					for i := range v.NumField() {
						walk(path+"."+v.Type().Field(i).Name, func(s *State) reflect.Value { return at(s).Field(i) })
					}
					return
				}
				next := clone(t, &base)
				if changed(t, path, next, at) && base.EqualExceptEnd(next) != (path == ".End") {
					t.Errorf("after a change of %s: got equal %v, want %v", path, base.EqualExceptEnd(next), path == ".End")
				}
				if s := clone(t, &base); !base.EqualExceptEnd(s) || !s.EqualExceptEnd(&base) {
					t.Fatal("a deep copy is not equal")
				}
			}
			walk("", func(s *State) reflect.Value { return reflect.ValueOf(s).Elem() })
			// Values that pointers and slices refer to.
			if base.ClosedBy != nil {
				walk(".ClosedBy", func(s *State) reflect.Value { return reflect.ValueOf(s.ClosedBy).Elem() })
				walk(".Origin", func(s *State) reflect.Value { return reflect.ValueOf(s.Origin).Elem() })
				walk(".Spans[1]", func(s *State) reflect.Value { return reflect.ValueOf(&s.Inherited[1]).Elem() })
			}
		})
	}
}

// clone returns a deep copy of s.
func clone(t *testing.T, s *State) *State {
	t.Helper()
	next := *s
	next.Inherited = append([]Span(nil), s.Inherited...)
	if s.ClosedBy != nil {
		p := *s.ClosedBy
		next.ClosedBy = &p
	}
	if s.Origin != nil {
		o := *s.Origin
		next.Origin = &o
	}
	return &next
}

// changed changes a field and reports whether this was possible.
func changed(t *testing.T, path string, s *State, at func(*State) reflect.Value) bool {
	t.Helper()
	v := reflect.NewAt(at(s).Type(), at(s).Addr().UnsafePointer()).Elem() // also works for unexported fields
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(!v.Bool())
	case reflect.String:
		v.SetString(v.String() + "x")
	case reflect.Uint64, reflect.Uint8:
		v.SetUint(v.Uint() + 1)
	case reflect.Int64:
		v.SetInt(v.Int() + 1)
	case reflect.Pointer:
		if !v.IsNil() {
			v.SetZero()
			return true
		}
		v.Set(reflect.New(v.Type().Elem()))
	case reflect.Slice:
		v.Set(reflect.Append(v, reflect.Zero(v.Type().Elem())))
	default:
		t.Fatalf("%s is a %v, which this test does not support", path, v.Kind())
	}
	return true
}
