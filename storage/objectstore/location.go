package objectstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"

	"mainstem/internal/unsent"
)

// LocationHelp describes the locations that OpenForWriting and OpenForReading accept.
const LocationHelp = `LOCATION is a directory, a file that ends in .tar, - for standard output or input, ` +
	`s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or azblob://CONTAINER/PREFIX.`

// Config has what some locations need in addition to their name.
type Config struct {
	// Stdin and Stdout are used for the location "-".
	Stdin  io.Reader
	Stdout io.Writer
	// AzureConnection is the connection string of a storage account. The caller reads it from the
	// environment variable AzureVariable. Only azblob:// needs it.
	AzureConnection string
}

// OpenForWriting opens the store at a location for a new backup. A tar archive or standard output
// holds exactly one backup. All other locations can hold many.
func OpenForWriting(location string, cfg Config) (Store, error) {
	switch file := ArchivePath(location); {
	case location == "-":
		return newArchiveWriter(cfg.Stdout), nil
	case file != "":
		return createArchive(file)
	}
	return OpenBucket(location, cfg)
}

// OpenForReading opens the store at a location to read backups.
func OpenForReading(location string, cfg Config) (Store, error) {
	switch file := ArchivePath(location); {
	case location == "-":
		return spoolArchive(cfg.Stdin)
	case file != "":
		return openArchive(file)
	}
	return OpenBucket(location, cfg)
}

// ArchivePath returns the path of the local tar file that a location names, or "". The path in the
// URL of a bucket is always a prefix, also if it ends in .tar.
func ArchivePath(location string) string {
	if !strings.HasSuffix(location, ".tar") {
		return ""
	}
	if !strings.Contains(location, "://") {
		return location
	}
	if u, err := url.Parse(location); err == nil && u.Scheme == "file" && u.Host == "" {
		return u.Path
	}
	return ""
}

// OpenBucket opens a location that is not an archive. It sends no request.
func OpenBucket(location string, cfg Config) (Bucket, error) {
	scheme, _, isURL := strings.Cut(location, "://")
	if !isURL {
		return Directory(location), nil
	}
	u, err := url.Parse(location)
	if err != nil { // Its text repeats parts of the URL, which can be a password.
		return nil, errors.New("the URL is malformed; use SCHEME://BUCKET/PREFIX, and set credentials in the environment")
	}
	if scheme == "file" {
		if u.Host != "" || u.Path == "" {
			return nil, errors.New("the URL has no absolute path; use file:///PATH")
		}
		return newMount(u.Path), nil
	}
	if u.Host == "" {
		return nil, errors.New("the URL has no bucket name")
	}
	// URL.Query would drop such parameters, and the requests would then go to another endpoint.
	if _, err := url.ParseQuery(u.RawQuery); err != nil || strings.Contains(u.Fragment, "=") {
		return nil, errors.New("the parameters of the URL are malformed; separate them with &, " +
			"and write %23 for #, %25 for % and %3B for a semicolon")
	}
	transport, err := newTransport()
	if err != nil {
		return nil, err
	}
	switch scheme {
	case "s3", "gs":
		if err := trustAWSBundle(context.Background(), transport.TLSClientConfig); err != nil {
			return nil, err
		}
		return openS3(u, transport, new(awsChain))
	case "azblob":
		return openAzure(u, cfg.AzureConnection, transport)
	}
	return nil, fmt.Errorf("%s:// is not supported. %s", scheme, LocationHelp)
}

// newTransport returns a transport that reads the proxy variables and SSL_CERT_FILE, and does not
// decompress objects.
func newTransport() (*http.Transport, error) {
	transport, err := minio.DefaultTransport(true)
	if err != nil {
		return nil, err
	}
	transport.DialContext = (&net.Dialer{Timeout: 30 * time.Second, Control: unsent.Limit}).DialContext
	return transport, nil
}

// spoolArchive copies an archive to a temporary file, because objects are not read in the order in
// which they were written.
func spoolArchive(from io.Reader) (Store, error) {
	f, err := os.CreateTemp("", "mainstem-backup-*.tar")
	if err != nil {
		return nil, err
	}
	_, err = io.Copy(f, from)
	if err = errors.Join(err, f.Close()); err != nil {
		return nil, errors.Join(err, os.Remove(f.Name()))
	}
	a, err := openArchive(f.Name())
	if err != nil {
		return nil, errors.Join(err, os.Remove(f.Name()))
	}
	a.temporary = true
	return a, nil
}
