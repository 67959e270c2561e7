package client

import (
	"fmt"
	"net/http"
	"strings"
)

const redirectsMax = 10 // as in package net/http

// CheckRedirect is the redirect policy of a Client. It removes the credential from a redirect to another origin. Package
// net/http keeps it for other ports and subdomains, and for a change from https to http. A change from http to https on
// the standard ports keeps the credential.
func CheckRedirect(req *http.Request, via []*http.Request) error {
	if len(via) >= redirectsMax {
		return fmt.Errorf("stopped after %d redirects", len(via))
	}
	from, to := via[0].URL, req.URL
	upgrade := to.Scheme == "https" && to.Port() == ""
	if !strings.EqualFold(from.Host, to.Host) || from.Scheme != to.Scheme && !upgrade {
		req.Header.Del("Authorization")
	}
	return nil
}
