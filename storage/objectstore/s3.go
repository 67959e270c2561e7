package objectstore

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
	"github.com/minio/minio-go/v7/pkg/signer"

	"mainstem/storage/objectstore/coldstorage"
)

// proxyTextBytesMax limits the text that an error takes from a response that is no error of S3.
const proxyTextBytesMax = 200

// s3Service is a bucket of S3 or of a compatible service.
type s3Service struct {
	client minio.Core
	bucket string
	upload minio.PutObjectOptions
	chain  *awsChain
}

// openS3 opens s3://BUCKET/PREFIX or gs://BUCKET/PREFIX.
func openS3(u *url.URL, transport http.RoundTripper, chain *awsChain) (Bucket, error) {
	o, err := parseS3Options(u)
	if err != nil {
		return nil, err
	}
	transport = watchedTransport{transport}
	if o.endpoint.Path != "" {
		transport = pathTransport{transport, o.endpoint.Path, chain}
	}
	client, err := minio.NewCore(o.endpoint.Host, &minio.Options{
		Secure: o.endpoint.Scheme == "https", Region: o.region, BucketLookup: o.addressing,
		Creds: credentials.New(chain), Transport: transport,
	})
	if err != nil {
		return nil, err
	}
	upload := minio.PutObjectOptions{ContentType: "application/octet-stream", ServerSideEncryption: o.encryption,
		DisableContentSha256: o.endpoint.Path != ""} // pathTransport cannot sign the chunks of a body again.
	return newRemote(&s3Service{client: *client, bucket: u.Host, upload: upload, chain: chain}, u), nil
}

// awaitKeys waits until the credentials are valid, or until ctx ends. During a search for credentials, requests in
// minio-go wait for a mutex and ignore their context, so a silent source would delay the stop of a node.
func (s *s3Service) awaitKeys(ctx context.Context) error {
	_, err := s.chain.keys(ctx)
	return err
}

func (s *s3Service) put(ctx context.Context, key string, content, md5 []byte) (checked bool, err error) {
	if err := s.awaitKeys(ctx); err != nil {
		return false, err
	}
	sum := base64.StdEncoding.EncodeToString(md5)
	info, err := s.client.PutObject(ctx, s.bucket, key, bytes.NewReader(content), int64(len(content)), sum, "", s.upload)
	// In Amazon S3, InvalidDigest means a malformed checksum, which sum is not. Garage uses it for a wrong one.
	if code := minio.ToErrorResponse(err).Code; code == "BadDigest" || code == "InvalidDigest" {
		return false, errDamagedUpload
	}
	if err != nil {
		return false, s.explain(err)
	}
	// The ETag is usually the MD5. With KMS it is not, but a store with KMS compares Content-MD5.
	header := operationOf(ctx).last.Load().Header
	return strings.EqualFold(info.ETag, hex.EncodeToString(md5)) ||
		strings.HasPrefix(header.Get("X-Amz-Server-Side-Encryption"), "aws:kms") ||
		strings.Contains(strings.Join(header.Values("X-Goog-Hash"), ","), "md5="+sum), nil
}

func (s *s3Service) get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	if err := s.awaitKeys(ctx); err != nil {
		return nil, err
	}
	var options minio.GetObjectOptions
	if length > 0 {
		options.Set("Range", fmt.Sprintf("bytes=%d-%d", offset, offset+length-1))
	} else if offset > 0 {
		options.Set("Range", fmt.Sprintf("bytes=%d-", offset))
	}
	body, _, _, err := s.client.GetObject(ctx, s.bucket, key, options)
	switch res := minio.ToErrorResponse(err); {
	case res.Code == minio.NoSuchKey:
		return nil, fs.ErrNotExist
	case res.StatusCode == http.StatusRequestedRangeNotSatisfiable:
		return nil, errTooShort
	case res.Code == "InvalidObjectState":
		return nil, coldstorage.ErrUnreadable
	case res.Code == minio.AccessDenied && s.chain.anonymous.Load() == nil:
		return nil, fmt.Errorf("%w; reads need s3:GetObject, and s3:ListBucket to find out that an object does not exist",
			s.explain(err))
	}
	return body, s.explain(err)
}

func (s *s3Service) remove(ctx context.Context, key string) error {
	if err := s.awaitKeys(ctx); err != nil {
		return err
	}
	err := s.client.RemoveObject(ctx, s.bucket, key, minio.RemoveObjectOptions{})
	if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
		return nil
	}
	return s.explain(err)
}

func (s *s3Service) listFolders(ctx context.Context, prefix string, visit func(key string) error) error {
	return s.list(ctx, minio.ListObjectsOptions{Prefix: prefix}, visit)
}

func (s *s3Service) listObjects(ctx context.Context, prefix string, visit func(key string) error) error {
	return s.list(ctx, minio.ListObjectsOptions{Prefix: prefix, Recursive: true}, visit)
}

func (s *s3Service) list(ctx context.Context, options minio.ListObjectsOptions, visit func(key string) error) error {
	if err := s.awaitKeys(ctx); err != nil {
		return err
	}
	for o := range s.client.ListObjectsIter(ctx, s.bucket, options) {
		if o.Err != nil {
			return s.explain(o.Err)
		}
		if err := visit(o.Key); err != nil {
			return err
		}
	}
	return nil
}

// explain adds the code of the store to its message, and the reason why a rejected request had no
// credentials. It removes the session token.
func (s *s3Service) explain(err error) error {
	res, ok := errors.AsType[minio.ErrorResponse](err)
	if !ok {
		return err
	}
	text := strings.TrimSpace(res.Error())
	switch {
	case res.Code != statusErrorPage && !strings.HasPrefix(res.Code, strconv.Itoa(res.StatusCode)):
		text += " (" + res.Code + ")"
	// The body is no error of S3, so minio-go has put it into the message. A page can repeat the request.
	case text == res.Code || len(text) > proxyTextBytesMax || strings.ContainsAny(text, "<\n"):
		text = "the object store returned " + res.Code
	default:
		text = "the object store returned " + res.Code + ": " + text
	}
	for _, token := range *cmp.Or(s.chain.tokens.Load(), new([]string)) {
		if token != "" {
			text = strings.ReplaceAll(text, token, "xxxxx")
		}
	}
	if res.StatusCode/100 == 3 {
		text += "; redirects are not followed, so check the endpoint and the region"
	}
	err = redactedError{text, err}
	denied := slices.Contains([]int{http.StatusUnauthorized, http.StatusForbidden}, res.StatusCode)
	if reason := s.chain.anonymous.Load(); reason != nil && denied {
		s.chain.reject()
		return fmt.Errorf("%w; the request was anonymous: %s", err, *reason)
	}
	if slices.Contains([]string{"InvalidAccessKeyId", "ExpiredToken", "InvalidToken"}, res.Code) {
		s.chain.reject()
	}
	return err
}

// signedRegion matches the region in the Authorization header of signature version 4.
var signedRegion = regexp.MustCompile(`/([^/]*)/s3/aws4_request`)

// pathTransport supports an endpoint with a path, which minio-go rejects. It adds the path to each
// request. The signature covers the path, so it signs the request again.
type pathTransport struct {
	next  http.RoundTripper
	path  string
	chain *awsChain
}

func (t pathTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.Path, r.URL.RawPath = t.path+r.URL.Path, s3utils.EncodePath(t.path)+r.URL.EscapedPath()
	if region := signedRegion.FindStringSubmatch(r.Header.Get("Authorization")); region != nil {
		keys, err := t.chain.keys(r.Context())
		if err != nil {
			return nil, err
		}
		r = signer.SignV4(*r, keys.AccessKeyID, keys.SecretAccessKey, keys.SessionToken, region[1])
	}
	return t.next.RoundTrip(r)
}
