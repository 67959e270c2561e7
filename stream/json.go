package stream

import (
	"slices"
	"unicode/utf8"
)

// frameJSON validates body and splits one level of array into messages (§9.1.2). It copies the
// bytes of each message unchanged, which preserves large integers, the order of keys and duplicate
// keys. It changes body only with jsonScanner.inPlace, and only if it succeeds.
func frameJSON(s jsonScanner) (Payload, error) {
	p, ok := s.frame()
	switch {
	case !ok:
		return Payload{}, &Rejection{Code: InvalidJSON}
	case s.high >= utf8.RuneSelf && !utf8.Valid(s.data):
		return Payload{}, &Rejection{Code: InvalidJSON,
			Detail: "the body is valid JSON but not valid UTF-8; encode it as UTF-8"}
	}
	if s.inPlace && len(p.Data) > 0 {
		p.Data[len(p.Data)-1] = ','
	}
	return p, nil
}

// SkipMessages returns the length and the number of up to n messages at the start of stored JSON data.
func SkipMessages(data []byte, n uint64) (length int, found uint64) {
	s := jsonScanner{data: data, controlDigits: true}
	for ; found < n && length < len(data); found++ {
		end, ok := s.value(length, jsonDepthMax)
		if !ok {
			panic("stream: a stored message is not JSON")
		}
		length = end + len(",")
	}
	return length, found
}

// CutMessage splits data after the JSON value that it begins with. ok is false if the value is malformed or too deep.
func CutMessage(data []byte) (message, rest []byte, ok bool) {
	s := jsonScanner{data: data}
	end, ok := s.value(0, jsonDepthMax)
	if !ok {
		return nil, data, false
	}
	return data[:end:end], data[end:], true
}

// frame reads the whole input.
func (s *jsonScanner) frame() (p Payload, ok bool) {
	i := s.skipSpace(0)
	if i == len(s.data) {
		return p, false
	}
	if s.data[i] != '[' {
		end, ok := s.value(i, jsonDepthMax)
		if !ok || s.skipSpace(end) != len(s.data) {
			return p, false
		}
		s.add(&p, i, end, end-i+1)
		return p, true
	}
	if i = s.skipSpace(i + 1); s.at(i) != ']' {
		if i, ok = s.elements(i, &p); !ok {
			return p, false
		}
	}
	return p, s.skipSpace(i+1) == len(s.data)
}

// elements adds the elements of an array to p. The first element begins at i. It returns the
// position of the closing bracket.
func (s *jsonScanner) elements(i int, p *Payload) (int, bool) {
	for {
		end, ok := s.value(i, jsonDepthMax-1)
		if !ok {
			return 0, false
		}
		s.add(p, i, end, len(s.data)-i)
		switch i = s.skipSpace(end); s.at(i) {
		case ',':
			i = s.skipSpace(i + 1)
		case ']':
			return i, true
		default:
			return 0, false
		}
	}
}

// messagesGuessMax limits the memory that is allocated for message lengths before the messages are
// read.
const messagesGuessMax = 1024

// add appends the message between two positions. This message and the later ones have at most rest bytes.
// In place, p.Data is a part of the input until a space separates two messages.
func (s *jsonScanner) add(p *Payload, start, end, rest int) {
	n := end - start + 1
	if p.Messages == nil {
		p.Messages, s.first = make([]uint32, 0, min(rest/n+1, messagesGuessMax)), start
	}
	if count := len(p.Messages); count == cap(p.Messages) && count >= messagesGuessMax {
		// The small steps of append would allocate five times the final size. The messages so far predict the others.
		p.Messages = slices.Grow(p.Messages, min(rest/((start-s.first)/count)+1, 15*count))
	}
	p.Messages = append(p.Messages, uint32(n))
	if s.inPlace && start == s.first+len(p.Data) && end < cap(s.data) {
		p.Data = s.data[s.first : end+1 : end+1]
		return
	}
	if before := len(p.Data); s.inPlace || before == 0 {
		p.Data, s.inPlace = append(make([]byte, 0, before+rest), p.Data...), false
		if before > 0 {
			p.Data[before-1] = ','
		}
	}
	p.Data = append(append(p.Data, s.data[start:end]...), ',')
}
