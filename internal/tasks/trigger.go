package tasks

// Trigger requests one more run of a loop. Several requests during a run cause one further run.
type Trigger chan struct{}

// NewTrigger returns a Trigger without a request.
func NewTrigger() Trigger { return make(Trigger, 1) }

// Request requests a run. It does not block.
func (t Trigger) Request() {
	select {
	case t <- struct{}{}:
	default:
	}
}

// IsClosed reports whether a channel that only signals its end is closed.
func IsClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
