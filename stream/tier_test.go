package stream

import (
	"slices"
	"strings"
	"testing"
)

func TestInvalidTierCommandsDoNotEnterTheLog(t *testing.T) {
	id, one := ObjectID{1, 1}, []UploadedExtent{{"a", Span{1, 0, 2}, 0}}
	for name, operation := range map[string]TierOperation{
		"owner with a path": ClaimStore{"a/../b", "t"},
		"parent as owner":   ClaimStore{"..", "t"},
		"internal mode":     SetTierMode{TierResuming},
		"short recall":      RecallExtent{Span{1, 0, 2}, []byte("x")},
		"long hold":         HoldObjects{strings.Repeat("x", tierIDBytesMax+1)},
		"many objects":      ForgetObjects{make([]ObjectID, ForgetObjectsMax+1)},
		"many extents":      RecordObject{ID: id, Bytes: 1 << 20, Extents: slices.Repeat(one, ObjectExtentsMax+1)},
		"large object":      RecordObject{ID: id, Bytes: ObjectBytesMax + 1, Extents: one},
		"short object":      RecordObject{ID: id, Bytes: 1, Extents: one},
		"replaces itself":   RecordObject{ID: id, Replaces: id, Bytes: 9, Extents: one},
		"reversed span":     RecordObject{ID: id, Bytes: 9, Extents: []UploadedExtent{{"a", Span{1, 2, 0}, 0}}},
	} {
		if CheckEnvelope(AppendToEnvelope(NewEnvelope(nil), TierCommand{operation}), nil) == nil {
			t.Errorf("%s: got no error", name)
		}
	}
}

func TestTierValuesAreGolden(t *testing.T) {
	value := append(AppendRecordHeader(nil, []StoredAppend{{Data: []byte("1,"), Messages: []uint32{2}, At: 9}}),
		"1,"...)
	record, _ := ParseRecord(0, value)
	golden(t, "tier.golden", []string{"record", "extent", "object", "hold", "state"}, map[string][]byte{
		"record": record.Archived(),
		"extent": AppendExtent(nil, Extent{Span{1, 2, 3}, ObjectID{4, 5}, 6, 7, 8}),
		"object": AppendObject(nil, Object{ObjectID{1, 2}, "c", 3, 4, 5, 6, 7, 8, 9, true}),
		"hold":   AppendHold(nil, Hold{"h", 1, 2, 3}),
		"state":  AppendTierState(nil, TierState{"c", "t", ObjectID{1, 2}, 3, 4, 5, 6, TierOff, 7}),
	})
}
