package chaos

import (
	"hash/fnv"
	"math"
	"time"

	"github.com/anishathalye/porcupine"

	"mainstem/test/harness"
)

// porcupineTimeout limits the search in one history. A history without a result in this time is
// counted as undecided.
const porcupineTimeout = 10 * time.Second

// registerState is the state of a small stream. It is comparable, so that Porcupine recognises
// states that it has checked before.
type registerState struct {
	length int
	hash   uint64 // of the content
	closed bool
	next   [registerProducers + 1]int // sequence number by producer
}

func emptyHash() uint64 { return fnv.New64a().Sum64() }

// extendHash adds content to a hash. The result is the same as that of hash for the complete
// content.
func extendHash(sum uint64, s string) uint64 {
	const prime = 1099511628211
	for i := range len(s) {
		sum ^= uint64(s[i])
		sum *= prime
	}
	return sum
}

func (s registerState) with(body string) registerState {
	s.length += len(body)
	s.hash = extendHash(s.hash, body)
	return s
}

// registerModel defines the correct responses. It has no case for an operation with an unknown
// outcome that had no effect: Porcupine can place such an operation at the end, where it affects no
// response.
var registerModel = porcupine.Model{
	Init: func() any { return registerState{hash: emptyHash()} },
	Step: func(state, input, _ any) (bool, any) { return input.(op).step(state.(registerState)) },
	DescribeOperation: func(input, _ any) string {
		o := input.(op)
		return o.Kind + " " + o.Client + " " + o.Result + " " + o.Next
	},
}

func (o op) step(s registerState) (bool, registerState) {
	_, at, err := position(o.Next)
	atTail := err == nil && at == s.length
	switch o.Kind {
	case opRead, opFinal:
		return atTail && o.Bytes == s.length && o.Hash == s.hash && o.Closed == s.closed, s
	case opHead:
		return atTail && o.Closed == s.closed, s
	case opClose:
		if o.Result == resultUnknown {
			s.closed = true
			return true, s
		}
		closed := s
		closed.closed = true
		return atTail, closed
	case opAppend, opProduce:
		return o.stepWrite(s)
	}
	return false, s
}

func (o op) stepWrite(s registerState) (bool, registerState) {
	inOrder := o.Kind == opAppend || o.Seq == s.next[o.Producer]
	after := s.with(o.Body)
	if o.Kind == opProduce {
		after.next[o.Producer]++
	}
	_, at, err := position(o.Next)
	switch {
	case o.Result == resultUnknown && (s.closed || !inOrder):
		return true, s
	case o.Result == resultUnknown:
		return true, after
	case o.Status == 409: // The stream is closed.
		return s.closed && err == nil && at == s.length, s
	case o.Again: // The server has recognised a repeated append.
		return o.Seq < s.next[o.Producer] && err == nil && at == s.length, s
	}
	return !s.closed && inOrder && err == nil && at == after.length, after
}

// register checks with Porcupine whether the history of a register is linearizable.
func (v *validation) register(name string, ops []op) {
	var history []porcupine.Operation
	clients := map[string]int{}
	for _, o := range ops {
		reading := o.Kind == opRead || o.Kind == opHead || o.Kind == opFinal
		switch {
		case o.Kind == opCreate, o.Result == resultRejected:
			continue // It came before all other operations, or it had no effect.
		case reading && (o.Result != resultOK || !o.UpToDate):
			continue // The response does not claim to be up to date.
		}
		id := o.Client + o.Kind + o.Node // A client continues after an unknown outcome, but Porcupine expects sequential clients.
		if o.Result == resultUnknown || o.Kind == opFinal {
			id += o.Client + o.Body
		}
		if _, ok := clients[id]; !ok {
			clients[id] = len(clients)
		}
		end := o.Return
		if o.Result == resultUnknown {
			end = math.MaxInt64
			if reading {
				continue
			}
		}
		history = append(history, porcupine.Operation{ClientId: clients[id], Input: o, Call: o.Call, Return: end})
	}
	v.registers++
	switch porcupine.CheckOperationsTimeout(registerModel, history, harness.Limit(porcupineTimeout)) {
	case porcupine.Illegal:
		v.fail(faultLinear, "%s: no order of its %d operations explains the responses", name, len(history))
	case porcupine.Unknown:
		v.undecided++
	}
}
