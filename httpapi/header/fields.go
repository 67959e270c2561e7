package header

import "net/http"

// Field is a header that an append can have.
type Field uint8

// The fields have the names of their headers.
const (
	CheckpointField Field = iota
	CloseCauseField
	CloseReasonField
	CloseWillField
	ClosedField
	ContentTypeField
	CreateField
	ExpectedOffsetField
	IfMatchField
	IfNoneMatchField
	IncarnationField
	LabelsField
	LeaseField
	MessageIDField
	MessageIDsField
	ProducerEpochField
	ProducerIDField
	ProducerSeqField
	RulesField
	SeqField
	TicketField
	TimingField
	WillField
	fieldCount
)

var fieldNames = [fieldCount]string{
	CheckpointField: Checkpoint, CloseCauseField: CloseCause, CloseReasonField: CloseReason, ClosedField: Closed,
	ContentTypeField: ContentType, ExpectedOffsetField: ExpectedOffset, IfMatchField: IfMatch, IfNoneMatchField: IfNoneMatch,
	IncarnationField: Incarnation, LabelsField: Labels, LeaseField: Lease, ProducerEpochField: ProducerEpoch,
	ProducerIDField: ProducerID, ProducerSeqField: ProducerSeq, RulesField: Rules, SeqField: Seq, TicketField: Ticket,
	TimingField: Timing, WillField: Will, MessageIDField: MessageID, MessageIDsField: MessageIDs, CreateField: Create,
	CloseWillField: CloseWill,
}

var fieldsByName = func() map[string]Field {
	byName := map[string]Field{}
	for field, name := range fieldNames {
		byName[name] = Field(field)
	}
	return byName
}()

// FieldNamed returns the field with a canonical name, if there is one.
func FieldNamed(name string) (field Field, ok bool) {
	field, ok = fieldsByName[name]
	return field, ok
}

// String returns the name of the header.
func (f Field) String() string { return fieldNames[f] }

// Fields has the values of each Field in a request. An append would otherwise need about 30 lookups in a map.
type Fields [fieldCount][]string

// Set replaces all fields with those of h.
func (f *Fields) Set(h http.Header) {
	clear(f[:])
	for name, values := range h {
		if field, ok := FieldNamed(name); ok {
			f[field] = values
		}
	}
}

// First returns the first value of a field, or "".
func (f *Fields) First(field Field) string {
	if len(f[field]) == 0 {
		return ""
	}
	return f[field][0]
}

// Single is like the function Single.
func (f *Fields) Single(field Field) (value string, ok bool, err error) {
	if f[field] == nil {
		return "", false, nil
	}
	return single(field.String(), f[field])
}

// Optional is like the function Optional.
func (f *Fields) Optional(field Field) (*string, error) {
	if f[field] == nil {
		return nil, nil
	}
	return optional(field.String(), f[field])
}
