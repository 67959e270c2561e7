package attempts

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"mainstem/auth"
	"mainstem/cluster/vitals"
	"mainstem/httpapi/problem"
	"mainstem/internal/conditions"
)

// Served counts a request for streams that has reached its stream. p is nil if clients need no credentials.
func (o *Observer) Served(r *http.Request, p *auth.Principal, operation vitals.Operation) {
	o.Monitor.CountSuccess(addressOf(r.RemoteAddr), operation)
	if p == nil {
		return
	}
	o.Monitor.CountSuccess(ownerOf(p, r), operation)
	if p.RequestOnly() {
		if credential := credentialOf(r); credential != "" {
			o.Monitor.CountSuccess(credentialOwner(credential), operation)
		}
	}
}

// credentialOwner keeps a credential from passing for an address or a key.
func credentialOwner(credential string) string { return "credential " + credential }

// Refused counts a request for streams that has got an error. p is nil if it was not authenticated.
func (o *Observer) Refused(r *http.Request, p *auth.Principal, operation vitals.Operation, err error) {
	if o == nil {
		return
	}
	k := problem.KindOf(err)
	rejection, _ := errors.AsType[*auth.Rejection](err)
	switch {
	case k == nil, k.Status >= http.StatusInternalServerError: // Other conditions cover the node itself.
	case k.Reason == problem.ForeignOrigin.Reason:
		o.refusedOrigin(r, o.identify(r), pageRefused)
	case rejection != nil:
		o.rejected(r, k, rejection)
	case k == problem.NoRoute, k == problem.Method:
		o.withoutRoute(r, k)
	case isOfRequest(k), k.Party != "":
		o.refusedRequest(r, p, problem.Of(err), operation)
	case !k.IsLimit(): // The state of a stream is a matter of the application.
		o.Served(r, p, operation)
	}
}

// AtAdminPort counts a request that the admin port does not serve.
func (o *Observer) AtAdminPort(r *http.Request) {
	if o != nil {
		o.misdirected(r, "at the admin port", reason{cause: "this port serves no streams", fix: useClientPort})
	}
}

const useClientPort = "give the clients, or their load balancer, the address of the client port (--addr)"

// isOfRequest reports whether a refusal depends only on the request and the settings.
func isOfRequest(k *problem.Kind) bool {
	switch k.Status {
	case http.StatusBadRequest:
		return k.Reason != "INVALID_OFFSET"
	case http.StatusRequestTimeout, http.StatusRequestURITooLong, http.StatusUnsupportedMediaType:
		return true
	}
	return k.Reason == problem.LacksScope.Reason || k.Reason == problem.BodyTooLarge.Reason
}

// reasonOf uses only the texts of the table, because the detail of an error can name a stream.
func reasonOf(k *problem.Kind) reason {
	why := reason{cause: k.What, fix: strings.TrimPrefix(k.Remedy, "nothing was written; ")}
	if k.Setting != "" {
		why.cause += ", see " + k.Setting
		why.fix = "raise " + k.Setting + ", or change the requests of the clients"
	}
	why.cause += fmt.Sprintf(" (%d %s)", k.Status, k.Reason)
	return why
}

// refusedRequest counts a request that is invalid, is not permitted, or exceeds a limit of its client, folder or stream.
func (o *Observer) refusedRequest(r *http.Request, p *auth.Principal, refusal *problem.Error, operation vitals.Operation) {
	k, address := refusal.Kind, addressOf(r.RemoteAddr)
	switch why := reasonOf(k); {
	case auth.IsBackend(p):
		o.refusedBackend(ofPrincipal(p, r, why), refusal, operation)
	case p == nil && refusal.Folder != "" && r.Header["Origin"] == nil: // Without access control, only a page is known to be a user.
		o.refusedBackend(ofBackend("from "+address, address, why), refusal, operation)
	case !isOfRequest(k): // Each user can exceed a share or a quota.
	case p == nil:
		f := o.ofAnonymous(r, why)
		f.Operation = operation
		o.Monitor.CountFailure(f)
	default:
		f := ofOperation(ofPrincipal(p, r, why), k, operation)
		if k.Status == http.StatusForbidden && p.IsUser() && !p.RequestOnly() {
			f.Kind, f.Fix, f.SeverityOfMany = conditions.UsersForbidden, "", conditions.Advice
			if k != problem.LacksScope {
				f.Operation = vitals.Operation{} // Each user can ask for foreign streams.
			}
		}
		o.Monitor.CountFailure(f)
	}
}

// refusedBackend counts a failure for its operation, and for all attempts of its backend.
func (o *Observer) refusedBackend(all vitals.Failure, refusal *problem.Error, operation vitals.Operation) {
	k, hasQuota := refusal.Kind, refusal.Folder != ""
	if isOfRequest(k) || hasQuota {
		f := ofOperation(all, k, operation)
		f.IgnoresReads = !operation.IsRead && (hasQuota || k.Status == http.StatusForbidden)
		if hasQuota && o.Quotas.IsOneOfMany(refusal.Folder) { // It can be the folder of one user.
			f.Source, f.Severity, f.SeverityOfMany = refusal.Folder, conditions.Notice, conditions.Warning
		}
		o.Monitor.CountFailure(f)
	}
	o.Monitor.CountFailure(all)
}

// ofOperation limits a failure to an operation. Invalid requests are an advice, because users can cause them with their input.
func ofOperation(f vitals.Failure, k *problem.Kind, operation vitals.Operation) vitals.Failure {
	f.Operation = operation
	if k.Status != http.StatusForbidden && k.Status != http.StatusRequestEntityTooLarge {
		f.Severity, f.SeverityOfMany = conditions.Advice, conditions.Advice
	}
	return f
}

func (o *Observer) withoutRoute(r *http.Request, k *problem.Kind) {
	switch r.Method {
	case http.MethodOptions: // Preflight counts it.
		return
	case methodOfHTTP2:
		o.failConnection(PlainPort, r.RemoteAddr, reason{cause: "they use HTTP/2 without TLS, but the port expects HTTP/1.1",
			fix: "let the clients or their proxy use HTTP/1.1"})
		return
	}
	why := reasonOf(k)
	if k == problem.NoRoute {
		why.cause = "the path does not begin with " + o.Base + " (404 NO_ROUTE)"
		if strings.Index(r.URL.Path, o.Base) > 0 {
			why.cause = "the path has a prefix before " + o.Base + " (404 NO_ROUTE)"
		}
		why.fix = "correct the URL of the clients, or the path that their proxy forwards"
	}
	o.misdirected(r, "", why)
}

// rejected counts a request that has not passed the authentication or the check of its host. The expired token of a user does
// not count, because a forgotten tab repeats one.
func (o *Observer) rejected(r *http.Request, k *problem.Kind, rejection *auth.Rejection) {
	why := reasonOf(k)
	key, isKey := errors.AsType[*auth.FormerKeyError](rejection.Cause)
	token, isToken := errors.AsType[*auth.TokenError](rejection.Cause)
	switch {
	case isKey: // It has no owner, because its successor can have the same name.
		why = reason{cause: fmt.Sprintf("the key %v (401 %s)", key, k.Reason), fix: "give the client a valid key"}
		o.Monitor.CountFailure(ofBackend("with the former API key "+quote(key.Name), "", why))
	case isToken:
		why = reason{cause: fmt.Sprintf("their tokens are refused, because %v (401 %s)", token, k.Reason),
			fix: "renew the token, or compare the auth settings with those of the issuer; `mainstem auth check` explains a token"}
		if token.Backend != nil {
			o.Monitor.CountFailure(ofPrincipal(token.Backend, r, why))
		} else if k.Reason != "CREDENTIALS_EXPIRED" {
			f := o.ofAddress(r.RemoteAddr, why)
			if !token.IsSigned {
				f.Secret = credentialOf(r)
			}
			o.Monitor.CountFailure(f)
		}
	case rejection.Response != nil:
		o.refusedByService(r, rejection.Status)
	case errors.Is(rejection.Cause, auth.ErrUnknownCredential):
		o.unknownCredential(r)
	case k.Reason == "NO_CREDENTIALS":
		why.fix = "give the clients a credential, and check that their proxy passes the header Authorization on"
		f := o.ofAddress(r.RemoteAddr, why)
		f.Secret += r.Header.Get("Origin") + guessesOf(r) // Cookies are no credential here, and differ between users.
		f.Target = o.targetOf(r)
		o.Monitor.CountFailure(f)
	case k.Reason == "UNKNOWN_HOST":
		why.cause = "the host name " + quote(r.Host) + " is unknown (403 UNKNOWN_HOST)"
		o.misdirected(r, "", why)
	case k.Reason == "NOT_LOCAL":
		o.misdirected(r, "", why)
	}
}

// unknownCredential counts each credential on its own. A client repeats its credential, and a guesser does not.
func (o *Observer) unknownCredential(r *http.Request) {
	why := reason{cause: "they repeat a credential that is unknown or malformed (401 BAD_CREDENTIALS)",
		fix: "send Authorization: Bearer and a valid credential; `mainstem auth check` explains one"}
	credential := credentialOf(r)
	isKey := auth.ContainsAPIKey(credential)
	if isKey {
		why.cause = "they repeat an API key that this node does not have, or send it in a wrong form (401 BAD_CREDENTIALS)"
	}
	f := o.ofAddress(r.RemoteAddr, why)
	f.Secret = credential
	if isKey {
		f.Owner = "" // Other keys from the same proxy can be valid.
	}
	o.Monitor.CountFailure(f)
}

func (o *Observer) refusedByService(r *http.Request, status int) {
	why := reason{cause: fmt.Sprintf("the authorisation service refuses them with the status %d", status),
		fix: "read the log of the service at auth.forward.url, and check that it receives the credentials"}
	credential, f := credentialOf(r), o.ofAnonymous(r, why)
	switch owner := ownerAtService(r); {
	case o.Monitor.HasServed(owner):
		f = ofBackend(ofUnnamed, owner, why)
	case isExpiredJWT(credential):
		return
	case o.Monitor.HasServed(credentialOwner(credential)):
		f = why.failure("of users whom the service has accepted before")
		f.Owner, f.Source, f.Severity, f.SeverityOfMany = users, credential, conditions.Advice, conditions.Warning
	}
	o.Monitor.CountFailure(f)
}

// isExpiredJWT does not check the signature.
func isExpiredJWT(credential string) bool {
	_, rest, _ := strings.Cut(credential, ".")
	encoded, _, _ := strings.Cut(rest, ".")
	payload, err := base64.RawURLEncoding.DecodeString(encoded)
	var claims struct{ Exp float64 }
	return err == nil && json.Unmarshal(payload, &claims) == nil && claims.Exp > 0 && claims.Exp < float64(time.Now().Unix())
}
