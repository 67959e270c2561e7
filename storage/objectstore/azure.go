package objectstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/streaming"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/bloberror"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blockblob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"

	"mainstem/internal/textfile"
	"mainstem/storage/objectstore/coldstorage"
)

// AzureVariable is the environment variable with the connection string of a storage account. The
// tools of Azure read the same variable.
const AzureVariable = "AZURE_STORAGE_CONNECTION_STRING"

// azureVersion is the version of the API in each request. The SDK sends its newest version, but a
// new version reaches the regions one after the other, and the others reject it.
const azureVersion = "2021-12-02"

var errNoBlobList = errors.New("the response has no list of blobs")

// azureService is a container of Azure Blob Storage.
type azureService struct{ client *container.Client }

// openAzure opens azblob://CONTAINER/PREFIX.
func openAzure(u *url.URL, connection string, transport http.RoundTripper) (Bucket, error) {
	if connection = cleanConnection(connection); connection == "" {
		return nil, fmt.Errorf("set %s to the connection string of the storage account", AzureVariable)
	}
	var options container.ClientOptions
	options.Transport = &http.Client{Transport: watchedTransport{transport}}
	options.PerCallPolicies = []policy.Policy{azureVersionPolicy{}}
	client, err := container.NewClientFromConnectionString(connection, u.Host, &options)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", AzureVariable, textfile.Explain(shortenAzureError(err), []byte(connection)))
	}
	return newRemote(azureService{client}, u), nil
}

// cleanConnection removes what files and shells add to a connection string: a byte order mark, line ends,
// spaces and quotes. It also removes the question mark with which a signature is often copied.
func cleanConnection(text string) string {
	var settings []string
	for setting := range strings.SplitSeq(unquote(strings.TrimSpace(string(textfile.Decode([]byte(text))))), ";") {
		if name, value, ok := strings.Cut(setting, "="); ok {
			setting = strings.TrimSpace(name) + "=" + strings.TrimPrefix(strings.TrimSpace(value), "?")
		}
		if strings.TrimSpace(setting) != "" {
			settings = append(settings, setting)
		}
	}
	return strings.Join(settings, ";")
}

func (s azureService) put(ctx context.Context, key string, content, md5 []byte) (checked bool, err error) {
	res, err := s.client.NewBlockBlobClient(key).Upload(ctx, streaming.NopCloser(bytes.NewReader(content)),
		&blockblob.UploadOptions{TransactionalValidation: blob.TransferValidationTypeMD5(md5)})
	if bloberror.HasCode(err, bloberror.MD5Mismatch) || res.ContentMD5 != nil && !bytes.Equal(res.ContentMD5, md5) {
		return false, errDamagedUpload
	}
	return res.ContentMD5 != nil, shortenAzureError(err)
}

func (s azureService) get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	res, err := s.client.NewBlobClient(key).DownloadStream(ctx,
		&blob.DownloadStreamOptions{Range: blob.HTTPRange{Offset: offset, Count: length}})
	switch {
	case bloberror.HasCode(err, bloberror.BlobNotFound):
		return nil, fs.ErrNotExist
	case bloberror.HasCode(err, bloberror.InvalidRange):
		return nil, errTooShort
	case bloberror.HasCode(err, bloberror.BlobArchived, bloberror.BlobBeingRehydrated):
		return nil, coldstorage.ErrUnreadable
	case err == nil && res.Body == nil: // The SDK returns no error for status 304.
		return nil, errors.New("the response has no content")
	}
	return res.Body, shortenAzureError(err)
}

func (s azureService) remove(ctx context.Context, key string) error {
	_, err := s.client.NewBlobClient(key).Delete(ctx, nil)
	if bloberror.HasCode(err, bloberror.BlobNotFound) {
		return nil
	}
	return shortenAzureError(err)
}

func (s azureService) listFolders(ctx context.Context, prefix string, visit func(key string) error) error {
	pages := s.client.NewListBlobsHierarchyPager("/", &container.ListBlobsHierarchyOptions{Prefix: &prefix})
	for pages.More() {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return shortenAzureError(err)
		}
		if page.Segment == nil {
			return errNoBlobList
		}
		for _, folder := range page.Segment.BlobPrefixes {
			if folder.Name == nil {
				continue
			}
			if err := visit(*folder.Name); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s azureService) listObjects(ctx context.Context, prefix string, visit func(key string) error) error {
	pages := s.client.NewListBlobsFlatPager(&container.ListBlobsFlatOptions{Prefix: &prefix})
	for pages.More() {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return shortenAzureError(err)
		}
		if page.Segment == nil {
			return errNoBlobList
		}
		for _, item := range page.Segment.BlobItems {
			if item.Name == nil {
				continue
			}
			if err := visit(*item.Name); err != nil {
				return err
			}
		}
	}
	return nil
}

// azureVersionPolicy sets azureVersion before the SDK signs a request.
type azureVersionPolicy struct{}

func (azureVersionPolicy) Do(r *policy.Request) (*http.Response, error) {
	// The SDK sets this header in lower case, so Header.Set would add a second one.
	maps.Copy(r.Raw().Header, http.Header{"x-ms-version": {azureVersion}})
	return r.Next()
}

// azureCredential matches a password or a query in a URL, and the secrets of a connection string. The SDK
// adds a shared access signature to the URL of each request, and errors of the network repeat the URL.
var azureCredential = regexp.MustCompile(`(?i)(://)[^\s"/]*@|\?[^\s"]+|(\bsig=|AccountKey=)[^&;"]*`)

// shortenAzureError replaces an error of the SDK that contains the whole request and response, or a credential.
func shortenAzureError(err error) error {
	if err == nil {
		return nil
	}
	if res, ok := errors.AsType[*azcore.ResponseError](err); ok {
		status := strconv.Itoa(res.StatusCode)
		if res.RawResponse != nil && res.RawResponse.Status == statusErrorPage {
			status = statusErrorPage
		}
		text := strings.TrimSpace("the storage account returned " + status + " " + res.ErrorCode)
		if res.ErrorCode == string(bloberror.AuthenticationFailed) {
			text += "; check the key or the expiry of the signature in " + AzureVariable + ", and the clock of this machine"
		}
		return errors.New(text)
	}
	if text := azureCredential.ReplaceAllString(err.Error(), "$1$2"); text != err.Error() {
		return redactedError{text, err}
	}
	return err
}

// redactedError is an error with another text. It has no method Unwrap, so that no caller prints the cause.
type redactedError struct {
	text  string
	cause error
}

func (e redactedError) Error() string        { return e.text }
func (e redactedError) Is(target error) bool { return errors.Is(e.cause, target) }

// unquote removes one pair of quotes around a text.
func unquote(text string) string {
	if n := len(text); n >= 2 && (text[0] == '"' || text[0] == '\'') && strings.IndexByte(text[1:], text[0]) == n-2 {
		return text[1 : n-1]
	}
	return text
}
