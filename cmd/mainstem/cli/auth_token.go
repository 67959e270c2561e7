package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"mainstem/auth"
	"mainstem/internal/textfile"
)

// privateKeyBytesMax limits the file of --key.
const privateKeyBytesMax = 1 << 20

// jwtCommand holds the flags of `mainstem auth token`.
type jwtCommand struct {
	keyPath, keyID, subject, issuer, audience, expires string
	streams, scopes, claims                            []string
}

func newJWTCommand() *cobra.Command {
	var t jwtCommand
	cmd := &cobra.Command{
		Use:   "token",
		Short: "Create a JSON Web Token",
		Long: "Sign a JWT with a private key, and print it. The nodes need the public key (--auth-jwt-key). " +
			"With --streams, the token names its permissions. Without it, the token is like one of a login provider, " +
			"and gets the permissions of auth.jwt.grants. The command uses no server.",
		Example: "  mainstem auth token --key private.pem --sub alice\n" +
			"  mainstem auth token --key private.pem --streams 'chat/**' \\\n" +
			"    --scopes read,append --expires 15m",
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return t.run(cmd) },
	}
	AddJSONFlag(cmd)
	f := cmd.Flags()
	f.StringVar(&t.keyPath, "key", "", "PEM `FILE` with a private key (EC, Ed25519 or RSA), or with a block of type SECRET")
	f.StringVar(&t.keyID, "kid", "", "`ID` of the key in a key set")
	f.StringVar(&t.subject, "sub", "", "`SUBJECT` of the token, which identifies the user")
	f.StringVar(&t.issuer, "issuer", "", "`VALUE` of the claim iss")
	f.StringVar(&t.audience, "audience", "", "`VALUE` of the claim aud")
	f.StringSliceVar(&t.streams, "streams", nil, "`PATTERNS` of the streams that the token can access")
	f.StringSliceVar(&t.scopes, "scopes", nil, "permissions for --streams, a `LIST` of "+auth.ScopeNames+" (default read)")
	f.StringArrayVar(&t.claims, "claim", nil, "further claim with a text, as `NAME=VALUE`; can be repeated")
	f.StringVar(&t.expires, "expires", "1h", "`TIME` at which the token expires: "+expiryForms)
	return cmd
}

func (t *jwtCommand) run(cmd *cobra.Command) error {
	if t.keyPath == "" {
		return errors.New("--key is missing; name a PEM file with the private key")
	}
	now := time.Now()
	expires, err := parseExpiry(t.expires, now)
	if err != nil {
		return err
	}
	claims, err := t.allClaims(now, expires)
	if err != nil {
		return err
	}
	file, err := os.Open(t.keyPath)
	if err != nil {
		return fmt.Errorf("--key: %w", hideKeyText(err, t.keyPath))
	}
	defer file.Close()
	content, err := io.ReadAll(io.LimitReader(file, privateKeyBytesMax))
	if err != nil {
		return fmt.Errorf("--key: %w", err)
	}
	token, err := auth.SignJWT(textfile.Decode(content), t.keyID, claims)
	if err != nil {
		return fmt.Errorf("--key %s: %w", t.keyPath, err)
	}
	warnOfPatterns(cmd, t.streams)
	return PrintResult(cmd, map[string]any{"token": token, "expires_at": expires}, token)
}

// hideKeyText replaces the error of a path that is the key itself.
func hideKeyText(err error, path string) error {
	if strings.Contains(path, "-----") {
		return errors.New("this is the content of a key; name its file")
	}
	return err
}

func (t *jwtCommand) allClaims(now, expires time.Time) (map[string]any, error) {
	claims := map[string]any{"iat": now.Unix(), "exp": expires.Unix()}
	for name, value := range map[string]string{"sub": t.subject, "iss": t.issuer, "aud": t.audience} {
		if value != "" {
			claims[name] = value
		}
	}
	switch {
	case len(t.streams) > 0:
		if len(t.scopes) == 0 {
			t.scopes = []string{"read"}
		}
		if err := auth.CheckPermissions(t.scopes, t.streams); err != nil {
			return nil, err
		}
		claims["streams"], claims["scopes"] = t.streams, t.scopes
	case len(t.scopes) > 0:
		return nil, errors.New("--scopes grants nothing without --streams; add --streams, or omit both to use auth.jwt.grants")
	case t.subject == "" && len(t.claims) == 0:
		return nil, errors.New("the token would permit nothing; use --streams, or --sub for the permissions of auth.jwt.grants")
	}
	for _, pair := range t.claims {
		name, value, ok := strings.Cut(pair, "=")
		switch {
		case !ok || name == "":
			return nil, errors.New("--claim: use NAME=VALUE, as in --claim org_id=acme")
		case claims[name] != nil || slices.Contains([]string{"nbf", "server"}, name):
			return nil, fmt.Errorf("--claim: the claim %.40q is already set, or is not a text", name)
		}
		claims[name] = value
	}
	return claims, nil
}
