package folders

import (
	"cmp"
	"context"
	"crypto/cipher"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"mainstem/auth"
	"mainstem/httpapi/problem"
	"mainstem/httpapi/request"
	"mainstem/stream"
)

// The number of folders that one client can block at a time. A block needs about 150 bytes and the name of
// its folder on the disk.
const (
	userBlocksMax    = 1000
	backendBlocksMax = 1_000_000
)

// parseBlock returns 0 if the deletion of a folder blocks nothing.
func parseBlock(values url.Values, folder string) (seconds uint64, err error) {
	if !values.Has("block") {
		return 0, nil
	}
	seconds, ok := stream.ParseInteger(values.Get("block"))
	switch {
	case !ok || seconds < 1 || seconds > stream.BlockSecondsMax:
		return 0, problem.Invalid("the parameter block", fmt.Sprintf("is not a number of seconds from 1 to %d", stream.BlockSecondsMax),
			"omit it for a deletion without a block")
	case stream.FolderDepth(folder) > stream.BlockDepthMax:
		return 0, problem.Invalid("the parameter block", fmt.Sprintf("needs a folder with at most %d slashes", stream.BlockDepthMax),
			"delete this folder without a block")
	}
	return seconds, nil
}

// block begins or extends the block of a folder, and returns its end.
func (a *API) block(c *request.Context, d folderDeletion) (time.Time, error) {
	cmd := stream.BlockFolder{Folder: stream.DigestOf(d.prefix), Seconds: d.blockSeconds,
		Client: stream.DigestOf(""), BlocksMax: backendBlocksMax}
	if p := c.Principal; p != nil {
		cmd.Client = stream.DigestOf(cmp.Or(p.ClientID, strconv.FormatUint(p.TokenHash(), 10)))
		if !p.Can(auth.Admin, "") && (p.IsUser() || p.TokenHash() != 0) {
			cmd.BlocksMax = userBlocksMax
		}
		if !p.CanAll(auth.Delete, d.allDepths()) {
			cmd.Folder = stream.FlatDigestOf(d.prefix)
		}
	}
	cmd.Sealed = string(folderCipher(a.Secret()).Seal(nil, nil, []byte(d.prefix), nil))
	out, err := a.submit(c, cmd)
	return time.UnixMilli(int64(out.Session)).UTC(), err
}

// folderCipher encrypts the name of a blocked folder, so that the log, the database and backups do not show an erased user.
func folderCipher(secret string) cipher.AEAD { return cipherFor("name of a blocked folder", secret) }

// unblock lifts the block of a folder, and deletes nothing.
func (a *API) unblock(c *request.Context, d folderDeletion) error {
	folder := d.prefix
	if !auth.MayUnblock(c.Principal, folder, d.streams) {
		return problem.CannotUnblock
	}
	var digests []stream.Digest
	if auth.MayUnblock(c.Principal, folder, d.allDepths()) {
		digests = append(digests, stream.DigestOf(folder))
	}
	if !strings.HasSuffix(folder, "/") {
		digests = append(digests, stream.FlatDigestOf(folder))
	}
	wasBlocked := false
	for _, digest := range digests {
		out, err := a.submit(c, stream.UnblockFolder{Folder: digest})
		if err != nil {
			return err
		}
		wasBlocked = wasBlocked || out.Session != 0
	}
	return c.WriteJSON(http.StatusOK, deletionPage{Streams: []deletedStream{}, Unblocked: &wasBlocked})
}

func (a *API) submit(c *request.Context, cmd stream.Command) (stream.Outcome, error) {
	return request.InBulk(c, func(ctx context.Context) (stream.Outcome, error) { return a.Replica.Submit(ctx, cmd) })
}

// allDepths returns the pattern for all names in the folder. If the folder ends with %2F, d.streams omits the names
// with a further slash.
func (d folderDeletion) allDepths() stream.Pattern {
	// parseFolder has accepted nearly the same text. Only its length can be too much, and no pattern covers the zero value.
	all, _ := stream.ParseCredentialPattern(stream.ExactPattern(stream.Name(d.prefix)).String() + "*/**")
	return all
}
