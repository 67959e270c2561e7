package sim

import (
	"net/http"
	"testing"

	"mainstem/auth"
)

const adminHeader = "X-Admin"

// openService is an authorisation service that makes every client an administrator.
type openService struct{}

func (openService) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{adminHeader: {"true"}}, Body: http.NoBody}, nil
}

// authenticatorWithOffsets permits everything, but the workers of a group must read their batches by offset.
func authenticatorWithOffsets(t *testing.T) *auth.Authenticator {
	service, err := auth.NewForwardAuth(auth.ForwardAuthConfig{URL: "http://auth.example", AdminHeader: adminHeader, Transport: openService{}})
	if err != nil {
		t.Fatal(err)
	}
	return &auth.Authenticator{ForwardAuth: service}
}
