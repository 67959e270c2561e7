package server

import (
	"fmt"
	"log/slog"
	"os"
	"sync/atomic"

	"mainstem/cluster/gossip"
	"mainstem/cluster/jointoken"
	"mainstem/internal/filewatch"
)

// joinTokens holds the tokens of the join token file. Connections between nodes and gossip use keys
// that are derived from them.
type joinTokens struct {
	files      *filewatch.Watcher // nil if there is no file, and so no token
	tokens     atomic.Pointer[jointoken.Tokens]
	listingKey atomic.Pointer[string] // nil if there is no token; each request with a ticket needs it
	gossipKeys *gossip.Keyring        // nil if there is no token; gossip is then not encrypted
	warnings   []string               // of the start
}

// openJoinTokens reads the file at path, which can be "". When the file changes, the new tokens are
// used, and changed is called.
func openJoinTokens(path string, log *slog.Logger, changed func()) (*joinTokens, error) {
	j := &joinTokens{}
	j.tokens.Store(&jointoken.Tokens{})
	if path == "" {
		return j, nil
	}
	var err error
	j.files, err = filewatch.Open(filewatch.Config{
		Files: []filewatch.File{{Name: "cluster.join_token_file", Path: path, BytesMax: jointoken.FileBytesMax,
			Raw: true}},
		Apply: func(content [][]byte) error {
			if err := j.apply(content[0]); err != nil {
				return fmt.Errorf("cluster.join_token_file %s: %w", path, err)
			}
			warnOfSecret(log, "cluster.join_token_file", j.current().Warning)
			return nil
		},
		Applied: func() {
			log.Info("join tokens reloaded", "path", path)
			changed()
		},
		Rejected: func(err error) {
			log.Error("changed join token file ignored; the previous tokens stay valid", "err", err)
		},
	})
	if err != nil {
		return nil, err
	}
	if info, err := os.Stat(path); err == nil && info.Mode().Perm()&0o004 != 0 {
		log.Warn("all users of this machine can read the join token", "path", path, "mode", info.Mode().Perm(),
			"fix", "chmod 600 "+path)
		j.warnings = append(j.warnings, "all users of this machine can read the join token in "+path)
	}
	if warning := j.current().Warning; warning != "" {
		j.warnings = append(j.warnings, path+": "+warning)
	}
	return j, nil
}

// apply uses the tokens of a file. After an error, the previous tokens stay in use.
func (j *joinTokens) apply(content []byte) error {
	tokens, err := jointoken.Parse(content)
	if err != nil {
		return err
	}
	keys := tokens.DeriveForNodes("gossip")
	if j.gossipKeys == nil {
		j.gossipKeys, err = gossip.NewKeyring(keys)
	} else {
		err = j.gossipKeys.Replace(keys)
	}
	if err != nil {
		return err
	}
	j.tokens.Store(&tokens)
	j.listingKey.Store(new(string(tokens.Derive("listing")[0])))
	return nil
}

// current returns the tokens. This node uses the first one and accepts all.
func (j *joinTokens) current() jointoken.Tokens { return *j.tokens.Load() }

// peerKeys returns the keys with which nodes authenticate each other.
func (j *joinTokens) peerKeys() [][]byte { return j.current().DeriveForNodes("peer") }
