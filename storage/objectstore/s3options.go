package objectstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
)

const (
	amazonHost = "s3.amazonaws.com"
	googleHost = "storage.googleapis.com"
)

// s3Options has the parameters in the URL of a bucket, completed by the settings of the AWS tools.
type s3Options struct {
	endpoint   *url.URL
	region     string // "": the client asks the store
	addressing minio.BucketLookupType
	encryption encrypt.ServerSide // nil: the default of the bucket
}

func parseS3Options(u *url.URL) (o s3Options, err error) {
	q := u.Query()
	known := []string{"endpoint", "region", "insecure", "addressing_style", "sse", "sse_kms_key_id"}
	for name := range q {
		if !slices.Contains(known, name) {
			return o, fmt.Errorf("%s is not a parameter of an object store; use %s", name, strings.Join(known, ", "))
		}
	}
	insecure, err := strconv.ParseBool(cmp.Or(q.Get("insecure"), "false"))
	if err != nil {
		return o, fmt.Errorf("insecure=%s: use true or false", q.Get("insecure"))
	}
	if o.encryption, err = parseEncryption(q.Get("sse"), q.Get("sse_kms_key_id")); err != nil {
		return o, err
	}
	endpoint, source, style := q.Get("endpoint"), "endpoint", q.Get("addressing_style")
	o.region = q.Get("region")
	if endpoint == "" && u.Scheme == "gs" {
		endpoint = googleHost
	}
	if endpoint == "" {
		configured, err := configuredEndpoint(context.Background())
		if err != nil {
			return o, err
		}
		endpoint, source, o.region = configured.url, configured.source, cmp.Or(o.region, configured.region)
	}
	if o.endpoint, err = parseEndpoint(cmp.Or(endpoint, amazonHost), insecure); err != nil {
		return o, fmt.Errorf("%s %w", source, err)
	}
	switch style {
	case "", "auto":
	case "path":
		o.addressing = minio.BucketLookupPath
	case "virtual":
		o.addressing = minio.BucketLookupDNS
	default:
		return o, fmt.Errorf("addressing_style=%s: use path, virtual or auto", style)
	}
	return o, nil
}

// parseEndpoint accepts HOST[:PORT][/PATH] with an optional scheme, which overrides insecure. Its
// error omits the text, which can have a password.
func parseEndpoint(text string, insecure bool) (*url.URL, error) {
	switch {
	case strings.Contains(text, "://"):
	case insecure:
		text = "http://" + text
	default:
		text = "https://" + text
	}
	u, err := url.Parse(text)
	if err != nil || strings.ContainsAny(text, "@?#") || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, errors.New("must be HOST:PORT or a URL with http:// or https://; set credentials in the environment")
	}
	u.Path, u.RawPath = strings.TrimRight(u.Path, "/"), ""
	return u, nil
}

func parseEncryption(method, keyID string) (encrypt.ServerSide, error) {
	switch {
	case method == "aws:kms" || method == "" && keyID != "":
		return encrypt.NewSSEKMS(keyID, nil)
	case keyID != "":
		return nil, errors.New("sse_kms_key_id needs sse=aws:kms")
	case method == "AES256":
		return encrypt.NewSSE(), nil
	case method != "":
		return nil, errors.New("sse must be AES256 or aws:kms")
	}
	return nil, nil
}
