package objectstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

const (
	// lookupTimeout limits a search for credentials, which can run a program and send several requests.
	lookupTimeout = 45 * time.Second
	// lookupInterval is the time after which credentials without an expiry, or none, are looked up again.
	lookupInterval = time.Minute
)

// errNoRole is wrapped if no source of credentials is configured, and the machine has no role.
var errNoRole = errors.New("no credentials were found")

// awsChain gives minio-go the credentials that the AWS SDK finds. The error of a configured source is final. Only if
// nothing is configured and the machine has no role, requests are anonymous, as public buckets and local stores permit.
type awsChain struct {
	client    aws.HTTPClient         // nil selects that of the SDK
	dryRun    bool                   // It sends no request and runs no program; see CheckCredentials.
	anonymous atomic.Pointer[string] // the reason, while requests are anonymous
	token     atomic.Pointer[string] // the current session token, which no error may repeat
	rejected  atomic.Bool            // the store has rejected an anonymous request since the last search

	// The lock of credentials.Credentials guards the following fields.
	current credentials.Value
	renewAt time.Time
}

// CheckCredentials loads the credentials of a bucket as far as that needs neither a request nor another program.
// OpenBucket leaves this to the first request for S3, because a source can be unavailable for a while. warning is
// set if no source is configured, so that the result depends on the role of the machine.
func CheckCredentials(location string) (warning string, err error) {
	if scheme, _, _ := strings.Cut(strings.ToLower(location), "://"); scheme != "s3" && scheme != "gs" {
		return "", nil
	}
	_, err = (&awsChain{dryRun: true}).lookUp(context.Background())
	if errors.Is(err, errNoRole) {
		return err.Error(), nil
	}
	return "", err
}

func (c *awsChain) IsExpired() bool { return c.rejected.Load() || !time.Now().Before(c.renewAt) }

func (c *awsChain) Retrieve() (credentials.Value, error) { return c.RetrieveWithCredContext(nil) }

// RetrieveWithCredContext ignores the context of the request, because other requests wait for the result, too.
func (c *awsChain) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	c.rejected.Store(false)
	found, err := c.lookUp(ctx)
	switch {
	case err == nil:
		c.current = found
		c.token.Store(&found.SessionToken)
		c.anonymous.Store(nil)
	case time.Now().Before(c.current.Expiration): // The renewal has failed, but the credentials are still valid.
	case errors.Is(err, errNoRole) && c.current.AccessKeyID == "":
		c.current = credentials.Value{SignerType: credentials.SignatureAnonymous}
		c.anonymous.Store(new(err.Error()))
	default:
		// The error does not wrap its cause, because callers would take a missing file for a missing object.
		return credentials.Value{}, errors.New("get credentials for the object store: " + err.Error())
	}
	c.renewAt = time.Now().Add(lookupInterval)
	if !c.current.Expiration.IsZero() {
		c.renewAt = time.Now().Add(time.Until(c.current.Expiration) * 4 / 5)
	}
	return c.current, nil
}

// lookUp loads the settings again each time, so a node picks up rotated keys.
func (c *awsChain) lookUp(ctx context.Context) (none credentials.Value, _ error) {
	if found, err := environmentKeys(); err != nil || found.AccessKeyID != "" {
		return found, err
	}
	cfg, err := loadAWSConfig(ctx, c.client)
	if err != nil {
		return none, err
	}
	isLastResort := aws.IsCredentialsProvider(cfg.Credentials, (*ec2rolecreds.Provider)(nil))
	if c.dryRun {
		if isLastResort {
			return none, noRole(errors.New("not asked by this check; the node uses the role of the machine if it has one"))
		}
		if path := os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE"); path != "" {
			_, err = os.ReadFile(path)
		}
		return none, err
	}
	keys, err := cfg.Credentials.Retrieve(ctx)
	switch {
	case err != nil && isLastResort: // Other clouds have other services at the same address.
		return none, noRole(err)
	case errors.As(err, new(*processcreds.ProviderError)): // Its text can contain the output of the program.
		return none, errors.New("credential_process has failed, or has printed no JSON with Version, AccessKeyId and SecretAccessKey")
	case err != nil:
		return none, err
	case !keys.HasKeys(): // minio-go would not sign requests.
		return none, errors.New("the response has no credentials")
	}
	found := credentials.Value{AccessKeyID: keys.AccessKeyID, SecretAccessKey: keys.SecretAccessKey,
		SessionToken: keys.SessionToken, SignerType: credentials.SignatureV4}
	if keys.CanExpire {
		found.Expiration = keys.Expires
	}
	return found, nil
}

func noRole(cause error) error {
	return fmt.Errorf("%w (metadata service: %w); set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE", errNoRole, cause)
}

// environmentKeys is stricter than the SDK, which would ignore half a pair and continue with another identity.
func environmentKeys() (credentials.Value, error) {
	id := cmp.Or(variable("AWS_ACCESS_KEY_ID"), variable("AWS_ACCESS_KEY"))
	secret := cmp.Or(variable("AWS_SECRET_ACCESS_KEY"), variable("AWS_SECRET_KEY"))
	if (id == "") != (secret == "") {
		return credentials.Value{}, errors.New("only one of AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY is set; set both")
	}
	return credentials.Value{AccessKeyID: id, SecretAccessKey: secret, SessionToken: variable("AWS_SESSION_TOKEN"),
		SignerType: credentials.SignatureV4}, nil
}

// variable returns an environment variable without the line end that a Secret or a file can add.
func variable(name string) string { return strings.TrimSpace(os.Getenv(name)) }
