package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

type (
	attemptKey struct{}
	crashesKey struct{}
)

// Attempt returns the attempt number of the message whose handler received ctx, counting from 1. Errors, timeouts and
// expired leases count, across all workers. For any other context, it returns 0.
func Attempt(ctx context.Context) int {
	attempt, _ := ctx.Value(attemptKey{}).(int)
	return attempt
}

// Crashes returns how many earlier attempts of the message whose handler received ctx ended with an expired lease,
// usually because the process died. Errors and timeouts do not count.
func Crashes(ctx context.Context) int {
	crashes, _ := ctx.Value(crashesKey{}).(int)
	return crashes
}

// WithCounts returns a context for which Attempt and Crashes return these values. Use it to unit-test a handler.
func WithCounts(ctx context.Context, attempt, crashes int) context.Context {
	return context.WithValue(context.WithValue(ctx, attemptKey{}, attempt), crashesKey{}, crashes)
}

// RetryAfterError asks for the handler's message to be redelivered after a delay. Only that stream waits, and it
// does not count towards Concurrency meanwhile. The call counts as an attempt, but not as a failure, and is not
// reported to OnError. The handler may wrap this error.
type RetryAfterError struct {
	// Delay is limited to 30 days. If it is not positive, the call fails like any other.
	Delay time.Duration
	// Err is the optional cause.
	Err error
}

// Error states the delay and the cause.
func (e *RetryAfterError) Error() string {
	text := "the handler asked for a retry"
	if e.Delay > 0 {
		text += " in " + e.Delay.String()
	}
	if e.Err != nil {
		text += ": " + e.Err.Error()
	}
	return text
}

// Unwrap returns the cause.
func (e *RetryAfterError) Unwrap() error {
	if e == nil {
		return nil
	}
	return e.Err
}

// callFailure is what the server stores about a failed call.
type callFailure struct {
	text  string
	delay time.Duration // 0 selects the normal backoff
}

func failureOf(err error) callFailure {
	// Sprint survives a nil pointer in err. The stack of a panic would not fit.
	text, _, _ := strings.Cut(fmt.Sprint(err), "\ngoroutine ")
	if half := failureBytesMax/2 - 2; len(text) > failureBytesMax { // The root cause comes last.
		text = strings.ToValidUTF8(text[:half]+"…"+text[len(text)-half:], "")
	}
	f := callFailure{text: cmp.Or(text, "the handler failed")}
	if retry, _ := errors.AsType[*RetryAfterError](err); retry != nil && retry.Delay > 0 {
		f.delay = retry.Delay
	}
	return f
}
