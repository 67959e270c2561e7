package conditions

import "time"

const accessControl = "access control"

// Keys, tokens and the files that contain them.
var (
	KeySetUnavailable = declare(Kind{Name: "key_set_unavailable", Check: accessControl, Severity: Critical,
		Summary: "the key set for JWTs cannot be fetched",
		Risk:    "tokens get the status 503 if their key is new, and all tokens do an hour after the last successful fetch",
		Fix:     "check auth.jwt.jwks_url, and that the node can reach the issuer",
		Runbook: "AccessControl", Ends: "with the next successful fetch", After: 3 * time.Second})
	KeyFileRejected = declare(Kind{Name: "key_file_rejected", Check: accessControl, Severity: Critical,
		Summary: "a changed file of keys is not in use",
		Risk:    "removed keys stay valid, new keys do not work, and the node cannot start again",
		Fix:     "correct the file; the node reads it again within a second",
		Runbook: "AccessControl", Ends: "when the file is valid", After: 2 * time.Second})
	KeysMissing = declare(Kind{Name: "keys_missing", Check: accessControl, Severity: Warning,
		Summary: "a source of keys is empty",
		Risk:    "the node refuses all clients that have used these keys",
		Fix:     "put the keys back; if they are no longer needed, remove the setting and restart the node",
		Runbook: "AccessControl", Ends: "when the source has a key", After: 2 * time.Second})
	KeysDiffer = declare(Kind{Name: "keys_differ", Check: "access settings", Severity: Warning,
		Summary: "the members have different keys",
		Risk:    "a removed key still works on some nodes, and a new key works only on the others",
		Fix:     "give all nodes the same key files and secrets",
		Runbook: "AccessControl", Ends: "when the reachable members have the same keys", After: 30 * time.Second})
	TokensRefused = declare(Kind{Name: "tokens_refused", Check: accessControl, Severity: Warning,
		Summary: "tokens with a valid signature are refused, and none is accepted",
		Risk:    "the clients of this issuer get the status 401",
		Fix:     "compare the claims of a token with the auth.jwt settings, and the clock of the issuer with that of the node",
		Runbook: "AccessControl", Ends: "when the node accepts such a token, or two minutes after the last refusal",
		After: 10 * time.Second})
	CredentialsUnknown = declare(Kind{Name: "credentials_unknown", Check: accessControl, Severity: Advice,
		Summary: "unknown credentials are refused, and none of their kind is accepted",
		Risk:    "anyone can send such credentials; if they come from your clients, these get the status 401",
		Fix:     "if your clients fail, give the node their keys or secrets",
		Runbook: "AccessControl", Ends: "when the node accepts such a credential, or two minutes after the last refusal"})
	APIKeyExpired = declare(Kind{Name: "api_key_expired", Check: accessControl, Severity: Advice,
		Summary: "clients use API keys that have expired",
		Risk:    "these clients get the status 401",
		Fix:     "give the clients new keys, and remove the old ones from the file",
		Runbook: "AccessControl", Ends: "when the entry of the key changes, or two minutes after its last use"})
	AuthServiceFailing = declare(Kind{Name: "auth_service_failing", Check: accessControl, Severity: Critical,
		Summary: "the authorisation service fails",
		Risk:    "the node refuses all requests that need its decision",
		Fix:     "start or repair the service, and check auth.forward.url",
		Runbook: "AccessControl", Ends: "with the next decision of the service, or two minutes after the last failure",
		After: 10 * time.Second})

	CertificateRejected = declare(Kind{Name: "certificate_rejected", Check: "certificates", Severity: Warning,
		Summary: "changed certificate files are not in use",
		Risk:    "the previous certificate stays in use until it expires, and the node cannot start again",
		Fix:     "correct the files; the node reads them again within a second",
		Runbook: "CredentialFiles", Ends: "when the files are valid", After: 3 * time.Second})
	CertificateUntrusted = declare(Kind{Name: "certificate_untrusted", Check: "certificates", Severity: Advice,
		Summary: "nodes with cluster.tls.mode = required refuse the certificate of this node",
		Risk:    "the node loses its connections when another node changes to this mode",
		Fix:     "give the node a certificate for its name from the authority in cluster.tls.ca_path",
		Runbook: "CredentialFiles", IsLoggedByPart: true, Ends: "when the node has loaded such a certificate"})
	JoinTokenRejected = declare(Kind{Name: "join_token_rejected", Check: "join tokens", Severity: Warning,
		Summary: "the changed join token file is not in use",
		Risk:    "the previous tokens stay valid, and the node cannot start again",
		Fix:     "correct the file; the node reads it again within a second",
		Runbook: "CredentialFiles", Ends: "when the file is valid", After: 2 * time.Second})
	WebhooksUnsigned = declare(Kind{Name: "webhooks_unsigned", Check: "subscriptions", Severity: Warning,
		Summary: "the key that signs webhooks cannot be decrypted",
		Risk:    "the node delivers no webhooks as the leader, and gives no wakes to workers",
		Fix:     "give all nodes the same webhooks.key_encryption_key, or run `mainstem subscription rotate-key`",
		Runbook: "CredentialFiles", Ends: "when the node has decrypted a key, or ten minutes after the last attempt",
		Lasts: 10 * time.Minute})
)
