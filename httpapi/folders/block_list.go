package folders

import (
	"encoding/hex"
	"time"

	"mainstem/auth"
	"mainstem/httpapi/problem"
	"mainstem/httpapi/request"
	"mainstem/stream"
)

// listedBlockBytes estimates the length of a listedBlock in JSON, without its folder.
const listedBlockBytes = 150

// blockPage is the body of GET /v1/streams?blocks=true.
type blockPage struct {
	Blocks []listedBlock `json:"blocks"`
	Next   string        `json:"next,omitempty"`
}

type listedBlock struct {
	Folder       string    `json:"folder,omitempty"` // "" if the block has no name that this node can decrypt
	Digest       string    `json:"digest"`
	BlockedUntil time.Time `json:"blocked_until"`
}

// needsBlocks admits the clients that may lift all blocks, because the folders name deleted users.
func needsBlocks(c *request.Context) []request.Permission {
	if all, _ := stream.ParsePattern("**"); auth.MayUnblock(c.Principal, "", all) {
		return nil
	}
	return []request.Permission{{Action: auth.Admin, Target: "the list of blocks"}}
}

// parseBlockPosition returns nil for the first page.
func parseBlockPosition(after string) (*stream.Digest, error) {
	if after == "" {
		return nil, nil
	}
	digest, err := hex.DecodeString(after)
	if err != nil || len(digest) != len(stream.Digest{}) {
		return nil, problem.Invalid("the parameter after", "is not the digest of a block", "send next of the previous page")
	}
	return (*stream.Digest)(digest), nil
}

// blocks returns one page in the order of the digests. Blocks that have ended count for the limit, which bounds the scan.
func (l *listRequest) blocks() (blockPage, error) {
	page, names, now := blockPage{Blocks: []listedBlock{}}, folderCipher(l.api.Secret()), stream.TimeOf(l.api.Now())
	visited, size, last := 0, 0, ""
	err := l.database.EachBlock(l.query.afterBlock, func(digest stream.Digest, block stream.Block) bool {
		if visited == l.query.limit {
			page.Next = last
			return false
		}
		visited, last = visited+1, hex.EncodeToString(digest[:])
		if block.End() > now {
			folder, _ := names.Open(nil, nil, []byte(block.Sealed), nil) // The secret can have changed.
			page.Blocks = append(page.Blocks, listedBlock{string(folder), last, time.UnixMilli(int64(block.End())).UTC()})
			size += listedBlockBytes + len(folder)
		}
		return true
	})
	if err == nil && !l.Permit.ResponseMemory.Reserve(2*size) {
		err = problem.ResponseMemory
	}
	return page, err
}
