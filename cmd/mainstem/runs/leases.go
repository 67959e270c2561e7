package runs

import (
	"context"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"mainstem/client"
	"mainstem/stream"
)

const (
	pageSize = 1000
	// leaseBytesMax is enough for the longest name of a run. It keeps other streams with similar names from being read.
	leaseBytesMax = 8 << 10
)

// leaseName has the groups folder, key and attempt.
var leaseName = regexp.MustCompile(`^(.*/)([\w-]+)\.(\d{1,9}|new)$`)

// lease is a lease stream.
type lease struct {
	client.Info
	folder, key string
	attempt     int // 0 for a reservation
}

// Folders returns up to limit folders that have lease streams with labels. The server looks at all streams for this.
func Folders(ctx context.Context, c *client.Client, limit int) (folders []string, hasMore bool, _ error) {
	for info, err := range c.ListLabeled(ctx, "", pageSize, stream.TakeWithinLabel) {
		if err != nil {
			return nil, false, err
		}
		l, ok := leaseOf(info)
		if !ok || slices.Contains(folders, l.folder) {
			continue
		}
		if len(folders) == limit {
			return folders, true, nil
		}
		folders = append(folders, l.folder)
	}
	return folders, false, nil
}

func leaseOf(info client.Info) (l lease, ok bool) {
	m := leaseName.FindStringSubmatch(info.Name)
	if m == nil || !stream.ContentType(info.ContentType).JSON() || info.SizeBytes != nil && *info.SizeBytes > leaseBytesMax {
		return l, false
	}
	attempt, _ := strconv.Atoi(m[3])
	return lease{info, m[1], m[2], attempt}, true
}

// stem is the name without the attempt.
func (l lease) stem() string { return l.folder + l.key + "." }

// canBeStarting reports whether the server of the lease may still be about to create the stream of the run.
func (l lease) canBeStarting() bool { return !l.Closed && l.attempt <= 1 && !isPaused(l) }

// listLeases returns the lease streams with some prefixes, grouped by their stem.
func listLeases(ctx context.Context, c *client.Client, prefixes ...string) (map[string][]lease, error) {
	groups := map[string][]lease{}
	for _, prefix := range prefixes {
		for info, err := range c.List(ctx, prefix, pageSize) {
			if err != nil {
				return nil, err
			}
			if l, ok := leaseOf(info); ok {
				groups[l.stem()] = append(groups[l.stem()], l)
			}
		}
	}
	return groups, nil
}

// readRun returns the run that the lease streams of one stem name, or nil if they are gone or are other streams.
func readRun(ctx context.Context, c *client.Client, leases []lease) (*Run, error) {
	var named struct{ Chat, AnswerID string }
	stem := leases[0].stem()
	err := readFirst(ctx, c, newest(leases).Name, &named)
	if errors.Is(err, client.ErrNotFound) { // The run has ended, or another server has taken it.
		var groups map[string][]lease
		if groups, err = listLeases(ctx, c, stem); len(groups[stem]) > 0 {
			leases = groups[stem]
			err = readFirst(ctx, c, newest(leases).Name, &named)
		}
	}
	if err != nil && !errors.Is(err, client.ErrNotFound) {
		return nil, err
	}
	return newRun(named.Chat, named.AnswerID, leases), nil
}

// newest returns the lease stream that shows the state of a run. A run can have those of several attempts for a moment, and
// those of several keys if its request was repeated.
func newest(leases []lease) lease {
	return slices.MaxFunc(leases, func(a, b lease) int {
		if a.stem() == b.stem() {
			return a.attempt - b.attempt
		}
		return timeOf(a.CreatedAt).Compare(timeOf(b.CreatedAt))
	})
}

// readFirst decodes the first message of a stream. Anyone can have written it, so it ignores a message of another form.
func readFirst(ctx context.Context, c *client.Client, name string, into any) error {
	for chunk, err := range c.Read(ctx, name, client.Start) {
		if err != nil {
			return err
		}
		for text := range chunk.Messages() {
			_ = json.Unmarshal(text, into)
			return nil
		}
	}
	return nil
}

// FolderOf returns the name of a folder with its final slash.
func FolderOf(text string) (string, error) {
	if strings.Trim(text, "/") == "" {
		return "", errors.New("the folder is empty; pass the option `folder` of the application, such as runs/chat/")
	}
	name, err := stream.ParseName(strings.TrimSuffix(text, "/") + "/")
	return string(name), err
}
