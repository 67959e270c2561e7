package phase

import (
	"errors"
	"fmt"
	"io"
	"strings"
)

// Phase is a phase of the start of a node. Most names come from durable-streams-server, so that its users
// recognise them.
type Phase string

// The phases in the order in which a node passes them.
const (
	Load     Phase = "load_config"
	Validate Phase = "validate_config"
	TLSFiles Phase = "check_tls_files"
	TLS      Phase = "build_tls_context"
	Bind     Phase = "bind_listener"
	Open     Phase = "open_storage"
	Join     Phase = "join_cluster"
	Start    Phase = "start_server"
)

// phaseError is an error that occurred in a phase.
type phaseError struct {
	phase Phase
	err   error
}

func (e *phaseError) Error() string { return fmt.Sprintf("[%s] %s", e.phase, e.err) }
func (e *phaseError) Unwrap() error { return e.err }

// In adds the phase to an error. It returns nil if err is nil.
func (p Phase) In(err error) error {
	if err == nil {
		return nil
	}
	return &phaseError{phase: p, err: err}
}

// Report prints an error for users. Each of several joined errors gets its own line, which begins with its
// phase. An error that adds text to joined errors stays on one line.
func Report(w io.Writer, err error) {
	if parts := split(err); len(parts) > 0 {
		for _, e := range parts {
			Report(w, e)
		}
		return
	}
	line := strings.Join(strings.Fields(strings.ReplaceAll(err.Error(), "\n", "; ")), " ")
	if _, hasPhase := err.(*phaseError); !hasPhase {
		line = "mainstem: " + line
	}
	fmt.Fprintln(w, line)
}

// split returns the joined errors in err, or nil if err has additional text.
func split(err error) []error {
	var joined interface{ Unwrap() []error }
	if errors.As(err, &joined) && fmt.Sprint(errors.Join(joined.Unwrap()...)) == err.Error() {
		return joined.Unwrap()
	}
	return nil
}
