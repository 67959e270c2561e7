package subscriptions

import (
	"cmp"
	"regexp"
	"strings"

	"mainstem/stream/subs"
)

// retryPreamble matches the message of the libraries' RetryAfterError. Its cause follows, if it has one.
var retryPreamble = regexp.MustCompile(`^[Tt]he handler asked for a retry( in [^:]+)?(: |$)`)

// errorText returns what the log keeps of the error in an acknowledgement. Of a wait, it keeps only the cause, so that a
// plain timer stores no text.
func errorText(text string, isWait bool) string {
	text = strings.ToValidUTF8(text[:min(len(text), subs.ErrorBytesMax)], "")
	if isWait {
		text = retryPreamble.ReplaceAllString(text, "")
	}
	return cmp.Or(text, subs.UnexplainedError)
}
