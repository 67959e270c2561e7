package auth

import "context"

// RefetchKeys fetches the JWKS of the issuer now, whatever pause applies. Without such a URL, it does nothing. The fetch
// continues if ctx ends.
func (a *Authenticator) RefetchKeys(ctx context.Context) {
	if a.JWTs == nil || a.JWTs.keys.fetched == nil {
		return
	}
	f := a.JWTs.keys.fetched
	for {
		done := f.flight.DoChan("", func() (any, error) {
			f.fetch()
			return true, nil
		})
		select {
		case <-ctx.Done():
			return
		case result := <-done:
			if result.Val != nil { // Another fetch can have begun before the keys changed.
				return
			}
		}
	}
}
