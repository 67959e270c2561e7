package stream

import (
	"cmp"
	"crypto/sha256"
	"iter"
	"strings"
	"time"
)

// A change of one of these values requires a new feature level.
const (
	// sealedFolderBytesMax leaves room for the nonce and the tag of a cipher.
	sealedFolderBytesMax = NameBytesMax + 64
	// BlockSecondsMax is the longest block: seven days.
	BlockSecondsMax = 7 * 24 * 60 * 60
	// BlockDepthMax is the highest FolderDepth of a blocked folder. It limits the work of a creation.
	BlockDepthMax = 64
)

// tagSealedFolder begins the optional last field of a BlockFolder and of a Block.
const tagSealedFolder = 21

// escapedSlash ends a folder like a slash, because some frameworks escape the slashes of a name.
const escapedSlash = "%2F"

// Digest stands for a folder or a client in the log and in the database, because their names can name a person.
type Digest [sha256.Size]byte

// DigestOf returns the digest of the ID of a client, or of a canonical folder with its final slash.
func DigestOf(text string) Digest { return sha256.Sum256([]byte(text)) }

// FlatDigestOf returns the digest that stands only for the names without a further slash in a folder that ends with
// an escaped slash. A permission for such a folder often covers no others.
func FlatDigestOf(folder string) Digest { return DigestOf(folder + "*") }

// FolderDepth returns the number of slashes of a canonical folder, including the escaped ones.
func FolderDepth(folder string) int {
	return strings.Count(folder, "/") + strings.Count(folder, escapedSlash)
}

// BlockFolder refuses the creation of streams in a folder for some time. It never shortens a block. Outcome.Session
// is the Time at which the block ends. The command counts as adding no data, because a deletion must work with a full disk.
//
// Bound: one block, and the counts of two clients.
type BlockFolder struct {
	Folder  Digest
	Seconds uint64
	Client  Digest
	// BlocksMax is the number of blocks that the client may have. No limit is shared by all clients, so none of them can
	// use up the room of another.
	BlocksMax uint64
	// Sealed is the encrypted name of the folder, for the list of blocks. "" keeps the name that the block has.
	Sealed string
}

// UnblockFolder removes the block of a folder. Outcome.Session is the Time at which the block would have ended, or 0
// if the command has lifted none.
//
// Bound: one block, and the count of its client.
type UnblockFolder struct {
	Folder Digest
	// OnlyIfEnded is set by the leader. A block that lasts then moves to its current place in the index of the ends.
	OnlyIfEnded bool
}

func (BlockFolder) kind() commandKind   { return kindBlockFolder }
func (UnblockFolder) kind() commandKind { return kindUnblockFolder }
func (BlockFolder) streamName() Name    { return "" }
func (UnblockFolder) streamName() Name  { return "" }

// Block is the state of a blocked folder. The zero value means that there is none.
type Block struct {
	Since   Time
	Seconds uint64
	Client  Digest // who has begun the block; it counts for this client until it is removed
	Sealed  string // see BlockFolder
}

// End returns the time from which the folder accepts new streams again, or 0 for the zero Block.
func (b Block) End() Time { return b.Since + Time(b.Seconds)*1000 }

// BlockChange replaces or removes the block of a folder.
type BlockChange struct {
	Folder Digest
	Block  Block
}

// BlockView is the part of View that blocks need. It includes the blocks that have ended, until they are removed.
type BlockView interface {
	// HasBlocks reports whether any folder has a block.
	HasBlocks() bool
	// Block returns the block of a folder. ClockRepairs.Adjust has been applied to its start.
	Block(folder Digest) Block
	// BlockCount returns the number of blocks of a client.
	BlockCount(client Digest) uint64
}

// BlockOf returns the folder and the end of the block that has rejected the creation of a stream with FolderBlocked.
// The rejection has only the length of the folder, because sessions store it.
func (r *Rejection) BlockOf(name Name) (folder string, end time.Time) {
	return string(name[:min(r.Received, uint64(len(name)))]), time.UnixMilli(int64(r.Expected)).UTC()
}

func (d *decision) blockFolder(c BlockFolder) (Outcome, *Rejection) {
	old, next := d.view.Block(c.Folder), Block{Since: d.now, Seconds: c.Seconds, Client: c.Client}
	switch {
	case old.End() >= next.End():
		next = old
	case old.End() > d.now:
		next.Client = old.Client
	case old.Client != c.Client && d.view.BlockCount(c.Client) >= c.BlocksMax:
		return Outcome{}, &Rejection{Code: TooManyBlocks}
	}
	next.Sealed = cmp.Or(c.Sealed, old.Sealed)
	d.change.Block = &BlockChange{c.Folder, next}
	return Outcome{Session: uint64(next.End())}, nil
}

func (d *decision) unblockFolder(c UnblockFolder) (out Outcome) {
	block := d.view.Block(c.Folder)
	d.change.Block = &BlockChange{Folder: c.Folder}
	switch {
	case block.End() <= d.now:
	case c.OnlyIfEnded:
		d.change.Block.Block = block
	default:
		out.Session = uint64(block.End())
	}
	return out
}

// checkBlocks rejects a new stream in a blocked folder.
func (d *decision) checkBlocks(name Name) *Rejection {
	if !d.view.HasBlocks() {
		return nil
	}
	if s := d.stream(name); s != nil && !s.SoftDeleted && !s.expired(d.now) {
		return nil
	}
	return RejectBlocked(name, d.now, d.view.Block)
}

// RejectBlocked returns the rejection of a new stream at a time, or nil. Of several blocks, it names the one that ends last.
func RejectBlocked(name Name, now Time, blockOf func(folder Digest) Block) (rej *Rejection) {
	for block, length := range BlocksOver(name, now, blockOf) {
		if end := uint64(block.End()); rej == nil || end > rej.Expected {
			rej = &Rejection{Code: FolderBlocked, Expected: end, Received: uint64(length)}
		}
	}
	return rej
}

// BlocksOver yields the blocks that apply to a name at a time, with the lengths of their folders.
func BlocksOver(name Name, now Time, blockOf func(folder Digest) Block) iter.Seq2[Block, int] {
	return func(yield func(Block, int) bool) {
		for length, folder := range foldersOf(string(name)) {
			if block := blockOf(folder); block.End() > max(now, 0) && !yield(block, length) {
				return
			}
		}
	}
}

// foldersOf yields the lengths and the digests of the folders whose blocks apply to a name.
func foldersOf(name string) iter.Seq2[int, Digest] {
	return func(yield func(int, Digest) bool) {
		lastSlash := strings.LastIndexByte(name, '/')
		for length, depth := 1, 0; length <= len(name) && depth < BlockDepthMax; length++ {
			folder := name[:length]
			if !strings.HasSuffix(folder, "/") && !strings.HasSuffix(folder, escapedSlash) {
				continue
			}
			depth++
			if !yield(length, DigestOf(folder)) || length > lastSlash+1 && !yield(length, FlatDigestOf(folder)) {
				return
			}
		}
	}
}

// AppendBlock appends the encoding of a block to b.
func AppendBlock(b []byte, block Block) []byte {
	return appendSealed(appendBytes(appendNumbers(b, uint64(block.Since), block.Seconds), block.Client[:]), block.Sealed)
}

// DecodeBlock decodes the result of AppendBlock.
func DecodeBlock(b []byte) (Block, error) {
	d := decoder{b: b}
	block := Block{Time(d.uvarint()), d.uvarint(), d.digest(), d.sealed()}
	return block, d.done()
}

func (c BlockFolder) appendTo(b []byte) []byte {
	b = appendNumbers(appendBytes(b, c.Folder[:]), c.Seconds)
	return appendSealed(appendNumbers(appendBytes(b, c.Client[:]), c.BlocksMax), c.Sealed)
}

func (c UnblockFolder) appendTo(b []byte) []byte {
	var flags byte
	if c.OnlyIfEnded {
		flags = 1
	}
	return append(appendBytes(b, c.Folder[:]), flags)
}

func appendSealed(b []byte, sealed string) []byte {
	if sealed == "" {
		return b
	}
	return appendBytes(append(b, tagSealedFolder), sealed)
}

func (d *decoder) sealed() string {
	if !d.hasTag(tagSealedFolder) {
		return ""
	}
	sealed := d.string()
	if sealed == "" || len(sealed) > sealedFolderBytesMax {
		d.fail()
	}
	return sealed
}

func (d *decoder) digest() (digest Digest) {
	b := d.bytes()
	if len(b) != len(digest) {
		d.fail()
	}
	copy(digest[:], b)
	return digest
}
