package objectstore

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/aws/smithy-go/logging"

	"mainstem/internal/textfile"
)

// awsEndpoint is a store that the settings of the AWS tools select in place of Amazon S3. The zero value is none.
type awsEndpoint struct{ url, source, region string }

// loadAWSConfig reads the variables and files of the AWS tools. It sends no request. client can be nil.
func loadAWSConfig(ctx context.Context, client aws.HTTPClient) (aws.Config, error) {
	settings, settingsErr := checkedAWSFile("AWS_CONFIG_FILE", config.DefaultSharedConfigFilename())
	keys, keysErr := checkedAWSFile("AWS_SHARED_CREDENTIALS_FILE", config.DefaultSharedCredentialsFilename())
	if err := cmp.Or(settingsErr, keysErr); err != nil {
		return aws.Config{}, err
	}
	return config.LoadDefaultConfig(ctx,
		config.WithSharedConfigFiles([]string{settings}), config.WithSharedCredentialsFiles([]string{keys}),
		config.WithHTTPClient(client), config.WithLogger(logging.Nop{}),
		config.WithEndpointCredentialOptions(func(o *endpointcreds.Options) { o.HTTPClient = client }),
		config.WithDefaultRegion("aws-global"),          // for the token service
		config.WithDefaultsMode(aws.DefaultsModeLegacy), // The mode auto would ask the metadata service.
	)
}

// checkedAWSFile returns the path of a file. The SDK silently skips a file or a profile that it cannot read, and would then
// use another identity or store, so such a file is an error.
func checkedAWSFile(name, defaultPath string) (string, error) {
	path := cmp.Or(variable(name), defaultPath)
	if rest, ok := strings.CutPrefix(path, "~/"); ok {
		home, _ := os.UserHomeDir() // Without it, the file is missing.
		path = filepath.Join(home, rest)
	}
	content, err := os.ReadFile(path)
	switch plain := bytes.ReplaceAll(content, []byte("\r\n"), []byte("\n")); {
	case errors.Is(err, fs.ErrNotExist), err != nil && variable(name) == "": // A service often has no access to HOME.
	case err != nil:
		return "", fmt.Errorf("%s: %w", name, err)
	case !bytes.Equal(textfile.Decode(content), plain) || bytes.IndexByte(content, 0) >= 0:
		return "", fmt.Errorf("%s is not plain UTF-8, which the AWS SDK needs; save it without a byte order mark, "+
			"and with LF or CRLF at the ends of lines", path)
	}
	return path, nil
}

// configuredEndpoint applies the order of the AWS tools. A faulty file is an error unless a variable has the endpoint.
func configuredEndpoint(ctx context.Context) (e awsEndpoint, _ error) {
	if strings.EqualFold(variable("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"), "true") {
		return e, nil
	}
	for _, name := range []string{"AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3"} {
		if url := variable(name); url != "" {
			e.url, e.source = url, name
		}
	}
	cfg, err := loadAWSConfig(ctx, nil)
	if err != nil && e.url == "" {
		return e, err
	}
	profile := profileOf(cfg)
	if aws.ToBool(profile.IgnoreConfiguredEndpoints) {
		return awsEndpoint{}, nil
	}
	if e.url == "" {
		ofService, _, _ := profile.GetServiceBaseEndpoint(ctx, "S3") // It never fails.
		e.url, e.source = cmp.Or(ofService, profile.BaseEndpoint), "endpoint_url of the profile "+profile.Profile
	}
	// The region applies only to this endpoint. In Amazon S3, it is often that of the machine and not that of the bucket.
	if e.url != "" {
		e.region = cmp.Or(variable("AWS_REGION"), variable("AWS_DEFAULT_REGION"), profile.Region)
	}
	return e, nil
}

// trustAWSBundle adds the certificates of AWS_CA_BUNDLE, or of the profile's ca_bundle, to the roots of the system.
func trustAWSBundle(ctx context.Context, t *tls.Config) error {
	path, source := variable("AWS_CA_BUNDLE"), "AWS_CA_BUNDLE"
	if path == "" {
		cfg, _ := loadAWSConfig(ctx, nil) // A faulty file is reported where the endpoint or the keys depend on it.
		path, source = profileOf(cfg).CustomCABundle, "ca_bundle of the AWS profile"
	}
	if path == "" {
		return nil
	}
	bundle, err := textfile.Read(path)
	if err != nil { // Callers would take a wrapped error for a missing object.
		return errors.New(source + ": " + err.Error())
	}
	if t.RootCAs == nil {
		system, _ := x509.SystemCertPool() // nil after an error
		t.RootCAs = cmp.Or(system, x509.NewCertPool())
	}
	if !t.RootCAs.AppendCertsFromPEM(bundle) {
		return textfile.ExplainPEM(fmt.Errorf("%s: %s has no certificate", source, path), bundle)
	}
	return nil
}

func profileOf(cfg aws.Config) (profile config.SharedConfig) {
	for _, source := range cfg.ConfigSources {
		if found, ok := source.(config.SharedConfig); ok {
			profile = found
		}
	}
	return profile
}
