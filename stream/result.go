package stream

import "encoding/binary"

// Outcome is the result of a command that was executed, or recognised as a repetition.
type Outcome struct {
	Next               Offset // tail after the command
	NextIndex          Index  // after Create and Append: the number of the next message
	Incarnation        uint64 // after Create, from PreconditionsFeatureLevel on
	Closed             bool
	Created            bool   // the command created the stream
	Duplicate          bool   // the command was executed before
	Replayed           bool   // with Duplicate: Next, NextIndex and Closed are those of the first execution
	DuplicateIDs       []byte // indexes of the Append.IDs whose messages were not stored again
	ContentType        ContentType
	Producer           *ProducerState // state after the command, if it had producer headers
	Session            uint64         // number of the opened session, of the epoch after BeginUploads, or the end of a block
	Earliest           Offset         // after Trim: the earliest retained offset
	SubscriptionResult []byte         // encoded subs.Result of a SubscriptionCommand
}

// Result is either an Outcome or a Rejection.
type Result struct {
	Outcome   Outcome
	Rejection *Rejection
}

const (
	resultRejected = 1 << iota
	resultClosed
	resultCreated
	resultDuplicate
	resultProducer
	resultSession
	resultSubscription
	resultEarliest
	// resultIndex and Outcome.NextIndex precede the flags of an outcome. A rejection has no other flag.
	resultIndex = resultRejected | resultClosed
	// resultIncarnation and Outcome.Incarnation precede both.
	resultIncarnation = resultRejected | resultCreated
	// resultDuplicateIDs and Outcome.DuplicateIDs precede these.
	resultDuplicateIDs = resultRejected | resultDuplicate
	// resultReplayed comes first.
	resultReplayed = resultRejected | resultProducer
)

// AppendResult appends the encoding of r to b. Results are stored in sessions and returned to the
// node that forwarded the command.
func AppendResult(b []byte, r Result) []byte {
	if rej := r.Rejection; rej != nil {
		b = append(b, resultRejected, byte(rej.Code))
		b = appendBytes(b, rej.Detail)
		b = appendOffset(b, rej.Next)
		b = binary.AppendUvarint(b, rej.Epoch)
		b = binary.AppendUvarint(b, rej.Expected)
		return binary.AppendUvarint(b, rej.Received)
	}
	o := r.Outcome
	if o.Replayed {
		b = append(b, resultReplayed)
	}
	if len(o.DuplicateIDs) > 0 {
		b = appendBytes(append(b, resultDuplicateIDs), o.DuplicateIDs)
	}
	if o.Incarnation != 0 {
		b = binary.AppendUvarint(append(b, resultIncarnation), o.Incarnation)
	}
	if o.NextIndex.IsSet() {
		b = binary.AppendUvarint(append(b, resultIndex), o.NextIndex.Number())
	}
	var flags byte
	if o.Closed {
		flags |= resultClosed
	}
	if o.Created {
		flags |= resultCreated
	}
	if o.Duplicate {
		flags |= resultDuplicate
	}
	if o.Producer != nil {
		flags |= resultProducer
	}
	if o.Session != 0 {
		flags |= resultSession
	}
	if o.SubscriptionResult != nil {
		flags |= resultSubscription
	}
	if !o.Earliest.IsZero() {
		flags |= resultEarliest
	}
	b = append(b, flags)
	b = appendOffset(b, o.Next)
	b = appendBytes(b, o.ContentType)
	if p := o.Producer; p != nil {
		b = binary.AppendUvarint(b, p.Epoch)
		b = binary.AppendUvarint(b, p.LastSeq)
	}
	if o.Session != 0 {
		b = binary.AppendUvarint(b, o.Session)
	}
	if o.SubscriptionResult != nil {
		b = appendBytes(b, o.SubscriptionResult)
	}
	if !o.Earliest.IsZero() {
		b = appendOffset(b, o.Earliest)
	}
	return b
}

// AppendResults appends the encoding of the results of one envelope.
func AppendResults(b []byte, results []Result) []byte {
	b = binary.AppendUvarint(b, uint64(len(results)))
	for _, r := range results {
		b = AppendResult(b, r)
	}
	return b
}

// DecodeResults decodes the result of AppendResults.
func DecodeResults(b []byte) ([]Result, error) {
	d := decoder{b: b}
	results := d.results()
	return results, d.done()
}

func (d *decoder) results() []Result {
	results := make([]Result, d.count())
	for i := range results {
		results[i] = d.result()
	}
	return results
}

func (d *decoder) result() Result {
	var next Index
	var incarnation uint64
	var duplicates []byte
	flags := d.byte()
	replayed := flags == resultReplayed
	if replayed {
		flags = d.byte()
	}
	if flags == resultDuplicateIDs {
		duplicates = append(duplicates, d.bytes()...) // the input may be reused
		flags = d.byte()
	}
	if flags == resultIncarnation {
		incarnation, flags = d.uvarint(), d.byte()
	}
	if flags == resultIndex {
		next, flags = d.index(), d.byte()
	}
	if flags&resultRejected != 0 {
		return Result{Rejection: &Rejection{
			Code: Code(d.byte()), Detail: d.string(), Next: d.offset(),
			Epoch: d.uvarint(), Expected: d.uvarint(), Received: d.uvarint(),
		}}
	}
	o := Outcome{
		Closed:    flags&resultClosed != 0,
		Created:   flags&resultCreated != 0,
		Duplicate: flags&resultDuplicate != 0,
		Next:      d.offset(),
		NextIndex: next,

		Incarnation:  incarnation,
		DuplicateIDs: duplicates,
		Replayed:     replayed,
	}
	o.ContentType = d.contentType()
	if flags&resultProducer != 0 {
		o.Producer = &ProducerState{Epoch: d.uvarint(), LastSeq: d.uvarint()}
	}
	if flags&resultSession != 0 {
		o.Session = d.uvarint()
	}
	if flags&resultSubscription != 0 {
		o.SubscriptionResult = append([]byte{}, d.bytes()...) // the input may be reused
	}
	if flags&resultEarliest != 0 {
		o.Earliest = d.offset()
	}
	return Result{Outcome: o}
}
