package auth

import (
	"net/http"
	"strings"
)

// credential is a token from a request.
type credential struct {
	token  string
	source string // for messages
	cookie bool   // Browsers also send cookies with requests that the user did not intend.
}

const tokenParameter = "token"

// credentialsOf returns the tokens in the Authorization header and in the query. If there are none,
// it returns the token in the given cookie. With anyScheme, it ignores a header without a bearer token.
func credentialsOf(r *http.Request, cookie string, anyScheme bool) (list []credential, rejection *Rejection) {
	headers := r.Header["Authorization"]
	if len(headers) > 1 {
		return nil, unknownCredential("the request has several Authorization headers; send one")
	}
	if len(headers) == 1 {
		scheme, token, ok := strings.Cut(headers[0], " ")
		token = strings.TrimSpace(token)
		switch {
		case ok && token != "" && strings.EqualFold(scheme, "Bearer"):
			list = append(list, credential{token: token, source: "the bearer token"})
		case !anyScheme:
			return nil, unknownCredential("the Authorization header is malformed; send Bearer, a space, and the token")
		}
	}
	if strings.Contains(r.URL.RawQuery, tokenParameter+"=") {
		values := r.URL.Query()[tokenParameter]
		switch {
		case len(values) > 1:
			return nil, unknownCredential("the query has several token parameters; send one")
		case len(values) == 1 && values[0] != "":
			list = append(list, credential{token: values[0], source: "the token in the query"})
		}
	}
	if cookie != "" && len(list) == 0 {
		if c, err := r.Cookie(cookie); err == nil && c.Value != "" {
			list = append(list, credential{token: c.Value, source: "the token in the cookie", cookie: true})
		}
	}
	return list, nil
}

// hasAmbientCredentials reports whether a browser can have added the credentials of a request without a
// script: a cookie, or the login of a user to HTTP authentication. Web pages of untrusted origins cannot
// send another Authorization header together with a cookie.
func hasAmbientCredentials(r *http.Request) bool {
	scheme, _, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	switch strings.ToLower(scheme) {
	case "":
		return len(r.Header["Cookie"]) > 0
	case "basic", "digest", "negotiate", "ntlm":
		return true
	}
	return false
}
