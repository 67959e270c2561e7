package stream

// Payload is the data of one append in the form in which it is stored and sent to readers. In a
// JSON stream, a comma follows each message, so that any range of messages becomes an array without
// parsing.
type Payload struct {
	Data []byte
	// Messages holds the length of each JSON message, including its comma. It is nil for other
	// content types.
	Messages []uint32
	// Raw means that Data is still the request body. Decide calls Frame when it has the content
	// type: a fork can inherit it from its source.
	Raw bool
	// Packed is the compressed form of Data that the log contains, or nil.
	// NextCheckedCommand then leaves Data nil. Use Len, and unpacked if the bytes are needed.
	Packed []byte
}

// Len returns the number of bytes that the payload appends.
func (p *Payload) Len() uint64 { return unpackedLen(p.Data, p.Packed) }

// Empty reports whether the payload appends nothing.
func (p Payload) Empty() bool { return len(p.Data) == 0 && p.Packed == nil }

// Frame converts a request body to a payload. The payload may refer to the memory of body. An empty
// JSON array returns an empty payload; the caller decides whether the request allows it (§9.1.3).
func Frame(t ContentType, body []byte) (Payload, error) { return frameAt(FeatureLevel, t, body) }

// FrameInPlace is Frame without a copy of compact JSON. If it succeeds, it can have changed body, and one more
// byte within its capacity.
func FrameInPlace(t ContentType, body []byte) (Payload, error) {
	if !t.JSON() || len(body) == 0 {
		return Frame(t, body)
	}
	return frameJSON(jsonScanner{data: body, inPlace: true})
}

// frameAt is Frame with the results of a feature level.
func frameAt(level byte, t ContentType, body []byte) (Payload, error) {
	if !t.JSON() || len(body) == 0 {
		return Payload{Data: body}, nil
	}
	return frameJSON(jsonScanner{data: body, controlDigits: level == ConvertedFeatureLevel})
}
