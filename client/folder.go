package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

var (
	errIgnoredQuery = errors.New("the server has ignored a parameter of the request; let each proxy pass the query")
	errIgnoredBlock = errors.New("the server has deleted streams without a block; let each proxy pass the parameter block")
)

// Usage adds up the streams with a prefix that the client may read.
type Usage struct {
	Name        string    `json:"name"` // the prefix
	Streams     uint64    `json:"streams"`
	SizeBytes   uint64    `json:"size_bytes"`
	LastWriteAt time.Time `json:"last_write_at,omitzero"` // zero if no stream has data
	// KeptBytes is the deleted and trimmed data that remains because forks inherit it.
	KeptBytes uint64 `json:"kept_bytes,omitempty"`
	// Quota is nil unless the prefix is a folder with a quota, and the client may read all its streams.
	Quota *Quota `json:"quota,omitempty"`
}

// Quota describes the quota of a folder. A limit of 0 means none. UsedBytes differs from Usage.SizeBytes: it includes
// the state of the streams, and no data that forks inherit.
type Quota struct {
	MaxBytes    uint64 `json:"max_bytes,omitempty"`
	MaxStreams  uint64 `json:"max_streams,omitempty"`
	UsedBytes   uint64 `json:"used_bytes"`
	UsedStreams uint64 `json:"used_streams"`
}

func (u *Usage) add(part Usage) {
	u.Name, u.Streams, u.SizeBytes = part.Name, u.Streams+part.Streams, u.SizeBytes+part.SizeBytes
	u.Quota, u.KeptBytes = part.Quota, u.KeptBytes+part.KeptBytes
	if part.LastWriteAt.After(u.LastWriteAt) {
		u.LastWriteAt = part.LastWriteAt
	}
}

// Usage returns the usage of a prefix. It calls visit, which may be nil, for each folder directly below
// the prefix, in the order of their names. Only Mainstem supports it.
func (c *Client) Usage(ctx context.Context, prefix string, visit func(Usage) error) (total Usage, err error) {
	var folder Usage // It can continue on the next page.
	finish := func() error {
		if visit == nil || folder.Name == "" {
			return nil
		}
		return visit(folder)
	}
	for query := (url.Values{"prefix": {prefix}, "usage": {"true"}}); ; {
		var p struct {
			Usage   *Usage  `json:"usage"`
			Folders []Usage `json:"folders"`
			Next    string  `json:"next"`
		}
		if err := c.getListing(ctx, query, &p); err != nil {
			return Usage{}, err
		} else if p.Usage == nil {
			return Usage{}, errIgnoredQuery
		}
		total.add(*p.Usage)
		for _, part := range p.Folders {
			if part.Name != folder.Name {
				if err := finish(); err != nil {
					return Usage{}, err
				}
				folder = Usage{}
			}
			folder.add(part)
		}
		if p.Next == "" {
			return total, finish()
		}
		if err := continueAfter(query, p.Next); err != nil {
			return Usage{}, err
		}
	}
}

func continueAfter(query url.Values, next string) error {
	if next == query.Get("after") {
		return fmt.Errorf("the list of streams does not continue after %q", next)
	}
	query.Set("after", next)
	return nil
}

// DeleteFolderOptions modifies DeleteFolder.
type DeleteFolderOptions struct {
	Erase  bool // also removes the data that forks use, and the bytes on the disks and in the tier
	DryRun bool // changes nothing
	// Block rejects new streams in the folder for this long, with the reason FOLDER_BLOCKED, so that a stream
	// created during the deletion cannot survive it. It is rounded up to whole seconds, and limited to seven days.
	// 0 means no block.
	Block time.Duration
}

// FolderDeletion describes a step of DeleteFolder.
type FolderDeletion struct {
	Deleted   uint64 `json:"deleted"`    // number of streams
	SizeBytes uint64 `json:"size_bytes"` // of these streams
	// WithForks counts the streams whose data forks use, including streams that were deleted before. A later
	// step can delete these forks.
	WithForks uint64          `json:"with_forks"`
	Streams   []DeletedStream `json:"streams,omitempty"`  // only those that the client may read
	EraseID   uint64          `json:"erase_id,omitempty"` // for EraseStatus; only in the last step of an erase
	More      bool            `json:"-"`                  // another step follows

	BlockedUntil time.Time `json:"blocked_until,omitzero"` // only with DeleteFolderOptions.Block
}

// DeletedStream is a stream of a FolderDeletion.
type DeletedStream struct {
	Name          string `json:"name"`
	SizeBytes     uint64 `json:"size_bytes"`
	DeletedBefore bool   `json:"deleted_before,omitempty"`
	HasForks      bool   `json:"has_forks,omitempty"`
}

// DeleteFolder deletes the streams whose names begin with folder, which must end with a slash. It works in steps
// of up to 1,000 streams, and yields the result of each. The deletion advances only while you iterate, so run the
// loop to its end. It is safe to call again after an error. Only Mainstem supports it.
func (c *Client) DeleteFolder(ctx context.Context, folder string, o DeleteFolderOptions) iter.Seq2[FolderDeletion, error] {
	return func(yield func(FolderDeletion, error) bool) {
		if o.Block < 0 {
			yield(FolderDeletion{}, fmt.Errorf("the option Block is negative; use 0 to block nothing: %w", ErrInvalid))
			return
		}
		if err := checkUnit("Block", o.Block); err != nil {
			yield(FolderDeletion{}, err)
			return
		}
		query := url.Values{"prefix": {folder}}
		if o.Erase {
			query.Set("erase", "true")
		}
		if o.DryRun {
			query.Set("dry_run", "true")
		}
		if o.Block != 0 {
			query.Set("block", seconds(o.Block+time.Second-1))
		}
		for {
			var p struct {
				FolderDeletion
				Next string `json:"next"`
			}
			err := c.callListing(ctx, http.MethodDelete, query, &p)
			if err == nil && o.Block != 0 && !o.DryRun && p.BlockedUntil.IsZero() {
				err = errIgnoredBlock
			}
			if p.More = p.Next != ""; err == nil && p.More {
				err = continueAfter(query, p.Next)
			}
			if !yield(p.FolderDeletion, err) || err != nil || !p.More {
				return
			}
		}
	}
}

// UnblockFolder lifts the block of exactly this folder, and reports whether it had one. It deletes nothing. The credential
// must be that of a backend. Only Mainstem supports it.
func (c *Client) UnblockFolder(ctx context.Context, folder string) (wasBlocked bool, err error) {
	var result struct {
		Unblocked bool `json:"unblocked"`
	}
	err = c.callListing(ctx, http.MethodDelete, url.Values{"unblock": {folder}}, &result)
	return result.Unblocked, err
}

// Block describes a folder that refuses new streams.
type Block struct {
	// Folder is "" if the cluster cannot name it, because it has stored only the digest.
	Folder       string    `json:"folder,omitempty"`
	Digest       string    `json:"digest"` // the SHA-256 of the folder, in hexadecimal digits
	BlockedUntil time.Time `json:"blocked_until"`
}

// Blocks returns the blocks of all folders, in the order of their digests. The credential needs the permission admin, or
// must be able to lift all blocks. Only Mainstem supports it.
func (c *Client) Blocks(ctx context.Context) iter.Seq2[Block, error] {
	return func(yield func(Block, error) bool) {
		for query := (url.Values{"blocks": {"true"}, "limit": {"1000"}}); ; {
			var p struct {
				Blocks []Block `json:"blocks"`
				Next   string  `json:"next"`
			}
			err := c.getListing(ctx, query, &p)
			switch {
			case err == nil && p.Blocks == nil: // It has listed streams.
				err = errIgnoredQuery
			case err == nil && p.Next != "":
				err = continueAfter(query, p.Next)
			}
			if err != nil {
				yield(Block{}, err)
				return
			}
			for _, block := range p.Blocks {
				if !yield(block, nil) {
					return
				}
			}
			if p.Next == "" {
				return
			}
		}
	}
}

// EraseStatus says where the data of an erased folder can still be.
type EraseStatus struct {
	ID          uint64    `json:"erase_id"` // Backups with a lower log index can contain the data.
	RequestedAt time.Time `json:"requested_at"`
	Complete    bool      `json:"complete"` // on all members and in the tier
	Members     []struct {
		NodeID    string `json:"node_id"`
		Reachable bool   `json:"reachable"`
		Complete  bool   `json:"complete"`
	} `json:"members"`
	TierComplete bool     `json:"tier_complete"`
	Holds        []string `json:"holds"` // of the backups that can keep objects with the data in the tier
	// Quarantines are the IDs of the members with a directory quarantine-TIME, which can contain the data.
	Quarantines []string `json:"quarantines,omitempty"`
}

// EraseStatus returns the status of the erase with an ID, or for 0, of the last one. Only Mainstem supports it.
func (c *Client) EraseStatus(ctx context.Context, id uint64) (status EraseStatus, err error) {
	text := "last"
	if id != 0 {
		text = strconv.FormatUint(id, 10)
	}
	if err = c.getListing(ctx, url.Values{"erase_id": {text}}, &status); err == nil && status.ID == 0 {
		err = errIgnoredQuery
	}
	return status, err
}
