package tier

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"regexp"
	"slices"
	"strings"

	"mainstem/stream"
)

// Bucket is a Store that can be read without a database. objectstore.Bucket implements it.
type Bucket interface {
	Store
	Get(ctx context.Context, name string) (io.ReadCloser, error)
	// List returns the first elements of all names.
	List(ctx context.Context) ([]string, error)
}

var (
	validObjectName = regexp.MustCompile(`^[^./\\][^/\\]*/objects/[0-9a-f]{16}-[0-9a-f]{16}$`)
	validMarkerName = regexp.MustCompile(`^[^./\\][^/\\]*/marker-[0-9a-f-]+$`)
)

// Copy copies the objects of all clusters, and then their markers. It skips objects that are intact in
// the target, and reads each copy back. It returns the number of copies. A damaged or missing source object
// causes an error after all other objects.
func Copy(ctx context.Context, from, to Bucket) (copied int, err error) {
	owners, err := from.List(ctx)
	if err != nil {
		return 0, fmt.Errorf("list the source: %w", err)
	}
	var objects, markers []string
	for _, owner := range owners {
		err := from.Walk(ctx, owner, func(name string) error {
			if id := parseID(name); name == ReceiptName(owner, id) { // Its object must exist, even if it is not listed.
				name = ObjectName(owner, id)
			}
			if validObjectName.MatchString(name) {
				objects = append(objects, name)
			} else if validMarkerName.MatchString(name) {
				markers = append(markers, name)
			}
			return ctx.Err()
		})
		if err != nil {
			return 0, fmt.Errorf("list the source: %w", err)
		}
	}
	if len(objects)+len(markers) == 0 {
		return 0, errors.New("the source has no objects of a tier; use the tier.url of the cluster")
	}
	slices.Sort(objects)
	var damage []error
	for _, name := range slices.Concat(slices.Compact(objects), markers) {
		done, err := copyObject(ctx, from, to, name)
		if errors.Is(err, ErrDamaged) {
			damage, err = append(damage, err), nil
		}
		if err = errors.Join(err, ctx.Err()); err != nil {
			return copied, fmt.Errorf("copy %s: %w", name, err)
		}
		if done {
			copied++
		}
	}
	if len(damage) > 0 {
		damage = append(damage, errors.New("the target has all other objects; repair the source as in "+
			"docs/runbooks/TierDamaged.md, and copy again"))
	}
	return copied, errors.Join(damage...)
}

func copyObject(ctx context.Context, from, to Bucket, name string) (copied bool, err error) {
	switch existing, err := download(ctx, to, name); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return false, err
	case string(existing) == name || isIntact(existing):
		return false, checkRange(ctx, to, name, existing)
	}
	content, err := download(ctx, from, name)
	if errors.Is(err, fs.ErrNotExist) {
		return false, checkDeleted(ctx, from, name)
	}
	if err != nil {
		return false, err
	}
	if err := checkObjectFormat(content); err != nil {
		return false, fmt.Errorf("%s: %w", name, err)
	}
	if string(content) != name && !isIntact(content) {
		return false, fmt.Errorf("%w in the source: %s was not copied", ErrDamaged, name)
	}
	if err := to.Put(ctx, name, content); err != nil {
		return false, err
	}
	stored, err := download(ctx, to, name)
	if err == nil && !bytes.Equal(stored, content) {
		err = errors.New("the target has changed the content")
	}
	if err == nil {
		err = checkRange(ctx, to, name, content)
	}
	return err == nil, err
}

// checkRange compares a short range from the middle of a copy, because nodes read ranges.
func checkRange(ctx context.Context, to Bucket, name string, content []byte) error {
	offset := len(content) / 2
	got := make([]byte, min(offset/2, 1<<10))
	err := to.ReadAt(ctx, name, got, int64(offset))
	if err == nil && !bytes.HasPrefix(content[offset:], got) {
		err = errors.New("the target returns wrong data for a range; check the store and its proxies")
	}
	return err
}

// checkDeleted returns an error if a missing object still has a receipt. The leader deletes the receipt
// first, so such an object was lost.
func checkDeleted(ctx context.Context, from Bucket, name string) error {
	owner, _, _ := strings.Cut(name, "/")
	receipt := ReceiptName(owner, parseID(name))
	switch _, err := download(ctx, from, receipt); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	}
	return fmt.Errorf("%w in the source: %s is missing, although %s exists; "+
		"delete this receipt if `mainstem tier verify` does not report the object", ErrDamaged, name, receipt)
}

func download(ctx context.Context, from Bucket, name string) ([]byte, error) {
	body, err := from.Get(ctx, name)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return io.ReadAll(io.LimitReader(body, stream.ObjectBytesMax))
}

func isIntact(content []byte) bool {
	parts, err := ParseObject(content)
	return err == nil &&
		!slices.ContainsFunc(parts, func(p Part) bool { return stream.ExtentChecksum(0, p.Data) != p.Checksum })
}
