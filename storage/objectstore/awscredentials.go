package objectstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

const (
	// lookupTimeout limits a search for credentials, which can run a program and send several requests.
	lookupTimeout = 45 * time.Second
	// lookupInterval is the time after which credentials without an expiry, or none, are looked up again.
	lookupInterval = time.Minute
	// lookupPause is the shortest time between two searches. Requests share the result of the last one meanwhile, even
	// an error, because a whole account shares the rate limit of the token service.
	lookupPause = 2 * time.Second
	// rotationWait is how long requests wait for a search if their keys have no expiry. Such keys may have been
	// replaced in a file, which takes less time to read.
	rotationWait = 250 * time.Millisecond
)

// errNoRole is wrapped if no source of credentials is configured, and the machine has no role.
var errNoRole = errors.New("no credentials were found")

// awsChain gives minio-go the credentials that the AWS SDK finds. The error of a configured source is final. Only if
// nothing is configured and the machine has no role, requests are anonymous, as public buckets and local stores permit.
// A search runs in the background, so requests do not wait for it while their keys are valid.
type awsChain struct {
	client    aws.HTTPClient           // nil selects that of the SDK
	dryRun    bool                     // It sends no request and runs no program; see CheckCredentials.
	anonymous atomic.Pointer[string]   // the reason, while requests are anonymous
	tokens    atomic.Pointer[[]string] // the current and the previous session token, which no error may repeat

	mu         sync.Mutex // guards the following fields
	current    credentials.Value
	isUsable   bool          // false before the first result, and after the store has rejected current
	err        error         // of the last search
	search     chan struct{} // closed when the running search ends; nil if none runs
	searchedAt time.Time     // start of the running search, or else the end of the last one
	renewAt    time.Time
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

// IsExpired turns off the cache of minio-go, which would make requests wait for each search.
func (c *awsChain) IsExpired() bool { return true }

func (c *awsChain) Retrieve() (credentials.Value, error) { return c.keys(context.Background()) }

func (c *awsChain) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return c.Retrieve()
}

// keys returns the credentials for a request. It starts a search if one is due.
func (c *awsChain) keys(ctx context.Context) (credentials.Value, error) {
	if search, patience := c.searchToAwait(); search != nil {
		select {
		case <-search:
		case <-patience:
		case <-ctx.Done():
			return credentials.Value{}, ctx.Err()
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil && !c.isValid() {
		return credentials.Value{}, c.err
	}
	return c.current, nil
}

// searchToAwait returns the search for which a request must wait, or nil. patience is nil if it must wait to the end.
func (c *awsChain) searchToAwait() (search <-chan struct{}, patience <-chan time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	isDue := !c.isValid() || !time.Now().Before(c.renewAt)
	if c.search == nil && isDue && time.Since(c.searchedAt) >= lookupPause {
		c.search, c.searchedAt = make(chan struct{}), time.Now()
		go c.renew() // It ends within lookupTimeout.
	}
	switch {
	case !c.isValid():
		return c.search, nil
	case c.search != nil && c.current.Expiration.IsZero():
		return c.search, time.After(rotationWait - time.Since(c.searchedAt))
	}
	return nil, nil
}

// isValid needs the lock.
func (c *awsChain) isValid() bool {
	return c.isUsable && (c.current.Expiration.IsZero() || time.Now().Before(c.current.Expiration))
}

// renew does not use the context of a request, because other requests need the result, too.
func (c *awsChain) renew() {
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	found, err := c.lookUp(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case err == nil:
		c.tokens.Store(&[]string{found.SessionToken, c.current.SessionToken})
		c.current, c.isUsable, c.err = found, true, nil
		c.anonymous.Store(nil)
	case errors.Is(err, errNoRole) && c.current.AccessKeyID == "":
		c.current, c.isUsable, c.err = credentials.Value{SignerType: credentials.SignatureAnonymous}, true, nil
		c.anonymous.Store(new(err.Error()))
	default:
		// The error does not wrap its cause, because callers would take a missing file for a missing object.
		c.err = errors.New("get credentials for the object store: " + err.Error())
		c.isUsable = c.isUsable && c.current.AccessKeyID != "" // A source is configured now, so anonymous requests end.
	}
	c.searchedAt = time.Now()
	c.renewAt = c.searchedAt.Add(lookupInterval)
	if !c.current.Expiration.IsZero() {
		c.renewAt = c.searchedAt.Add(time.Until(c.current.Expiration) * 4 / 5)
	}
	close(c.search)
	c.search = nil
}

// reject makes the next request search again, after the store has refused the credentials themselves.
func (c *awsChain) reject() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isUsable = false
}

// lookUp loads the settings again each time, so a node picks up rotated keys.
func (c *awsChain) lookUp(ctx context.Context) (none credentials.Value, _ error) {
	if found, err := environmentKeys(); err != nil || found.AccessKeyID != "" {
		return found, err
	}
	client := c.client
	if client == nil { // Each configuration has its own connection pool, which nothing would close.
		client = awshttp.NewBuildableClient().WithTransportOptions(func(t *http.Transport) { t.DisableKeepAlives = true })
	}
	cfg, err := loadAWSConfig(ctx, client)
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
