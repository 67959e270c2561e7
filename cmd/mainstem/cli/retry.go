package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"syscall"
	"time"

	"mainstem/internal/backoff"
	"mainstem/internal/tasks"
)

// outagePatience is how long a command retries, which covers an election or the restart of a node.
const outagePatience = 30 * time.Second

var retryBackoff = backoff.Policy{Min: 10 * time.Millisecond, Max: time.Second}

// temporaryStatuses includes 0, which stands for an error without a response.
var temporaryStatuses = []int{0, http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable,
	http.StatusGatewayTimeout}

// retry calls send until it succeeds, patience is over, or the error is permanent. mayRetry can also refuse a temporary error.
func retry(ctx context.Context, patience time.Duration, send func() ([]byte, error), mayRetry func(error) bool) ([]byte, error) {
	for attempt, start := 1, time.Now(); ; attempt++ {
		response, err := send()
		if err == nil || !slices.Contains(temporaryStatuses, refusalStatus(err)) || time.Since(start) > patience ||
			ctx.Err() != nil || !mayRetry(err) || tasks.Sleep(ctx, retryBackoff.After(attempt)) != nil {
			return response, err
		}
	}
}

// retryPolicy lets the requests of a command outlast an outage.
type retryPolicy struct {
	warn        func(error)
	hasResponse bool // Until then, a wrong address is more likely than an outage.
}

// send retries a request. If a second execution would have a second effect, it does so only after errors that rule out the first.
func (p *retryPolicy) send(ctx context.Context, isIdempotent bool, send func() ([]byte, error)) ([]byte, error) {
	response, err := retry(ctx, outagePatience, send, func(err error) bool {
		p.hasResponse = p.hasResponse || refusalStatus(err) != 0 || isBrokenConnection(err)
		if !p.hasResponse || !isIdempotent && isOutcomeUnknown(err) {
			return false
		}
		p.warn(err)
		return true
	})
	p.hasResponse = p.hasResponse || err == nil
	if err != nil && !isIdempotent && isOutcomeUnknown(err) {
		return nil, fmt.Errorf("%w; the command may have taken effect, so check the result before you repeat it", err)
	}
	return response, err
}

func isBrokenConnection(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET)
}

// isOutcomeUnknown reports whether a failed request can have been executed.
func isOutcomeUnknown(err error) bool {
	refused, ok := errors.AsType[*statusError](err)
	if !ok {
		_, isRefused := errors.AsType[*refusedError](err)
		return !isRefused && !isDialError(err) && !errors.As(err, new(noNodeError))
	}
	var problem struct{ Reason string }
	_ = json.Unmarshal(refused.body, &problem) // A proxy's error has no reason.
	return refused.status >= http.StatusInternalServerError && (problem.Reason == "" || problem.Reason == "OUTCOME_UNKNOWN")
}

// noNodeError is the error of a request that was not sent, because no node responds.
type noNodeError struct{ error }

func (e noNodeError) Unwrap() error { return e.error }
