package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"mainstem/client"
	"mainstem/internal/tasks"
	"mainstem/node/convert"
	"mainstem/node/settings"
	"mainstem/storage/backup"
	"mainstem/storage/objectstore"
	"mainstem/stream"
)

const eraseStatusInterval = 500 * time.Millisecond // between two requests of --wait

// eraseReport is the result of `mainstem stream erase-status`.
type eraseReport struct {
	client.EraseStatus
	Backups []remainingBackup `json:"backups"` // nil without --backups
	// EmptyLocations have no backup at all, so they can be misspelt.
	EmptyLocations []string `json:"empty_locations,omitempty"`

	listedHolds []string // of the backups in the locations
}

// remainingBackup is a backup that can contain erased data.
type remainingBackup struct {
	Location string `json:"location"`
	ID       string `json:"id"`
	Reason   string `json:"reason"`
}

func (s *streamCommands) eraseStatusCommand() *cobra.Command {
	stores := objectstore.Config{Stdin: s.in, AzureConnection: settings.Variable(s.environ, objectstore.AzureVariable)}
	var wait bool
	var locations []string
	cmd := &cobra.Command{
		Use: "erase-status [ID]", Short: "Show whether an erase has completed (Mainstem only)", Args: argCount(0, 1),
		Long: "Show whether `mainstem stream delete --prefix FOLDER --erase` has purged the data from every member and " +
			"from tiered storage. ID defaults to the latest erase. The command exits with code 1 until the erase is " +
			"complete; copies in backups and quarantined files do not affect the exit code.",
		Example: "  mainstem stream erase-status --wait --backups s3://backups/mainstem",
		RunE: s.withClient(func(ctx context.Context, c *client.Client, args []string) (err error) {
			id, ok := stream.ParseInteger(strings.Join(args, ""))
			if len(args) > 0 && (!ok || id == 0) {
				return fmt.Errorf("%q is not the ID of an erase; use the number that `mainstem stream delete` has printed", args[0])
			}
			var report eraseReport
			if report.EraseStatus, err = s.awaitErase(ctx, c, id, wait); err != nil {
				return err
			}
			for _, location := range locations {
				if err := report.addBackups(ctx, location, stores); err != nil {
					return fmt.Errorf("list the backups in %s: %w", describeLocation(location), err)
				}
			}
			if err := s.printEraseReport(report); err != nil || report.Complete {
				return err
			}
			return fmt.Errorf("the erase waits for %s", missingParts(report.EraseStatus))
		}),
	}
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until the erase is complete")
	cmd.Flags().StringArrayVar(&locations, "backups", nil,
		"name the backups in this `LOCATION` that can contain the data; can be repeated")
	return cmd
}

func (s *streamCommands) awaitErase(ctx context.Context, c *client.Client, id uint64, wait bool) (client.EraseStatus, error) {
	for shown := ""; ; {
		status, err := c.EraseStatus(ctx, id)
		if err != nil || status.Complete || !wait {
			return status, err
		}
		if missing := missingParts(status); missing != shown {
			s.note("waiting for %s", missing)
			shown = missing
		}
		if err := tasks.Sleep(ctx, eraseStatusInterval); err != nil {
			return status, err
		}
		id = status.ID
	}
}

func missingParts(status client.EraseStatus) string {
	var parts []string
	for _, m := range status.Members {
		if !m.Complete {
			parts = append(parts, "member "+m.NodeID)
		}
	}
	if !status.TierComplete {
		parts = append(parts, "the tier")
	}
	return strings.Join(parts, ", ")
}

func (r *eraseReport) addBackups(ctx context.Context, location string, stores objectstore.Config) (err error) {
	store, err := objectstore.OpenForReading(location, stores)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close(err == nil)) }()
	backups, invalid, err := backup.List(ctx, convert.Backups(store))
	if err != nil {
		return err
	}
	if len(backups)+len(invalid) == 0 {
		r.EmptyLocations = append(r.EmptyLocations, describeLocation(location))
	}
	reasons := map[string]string{}
	for id := range invalid {
		reasons[id] = "it is incomplete or cannot be read"
	}
	for _, m := range backups { // A base precedes the backups that need it.
		r.listedHolds = append(r.listedHolds, m.Hold)
		switch {
		case m.Index < r.ID:
			reasons[m.ID] = "it is older than the erase"
		case m.Base != nil && reasons[m.Base.ID] != "":
			reasons[m.ID] = "it needs " + m.Base.ID
		case slices.Contains(r.Holds, m.Hold):
			reasons[m.ID] = "it holds older objects of the tier"
		}
	}
	r.Backups = append([]remainingBackup{}, r.Backups...)
	for _, id := range slices.Sorted(maps.Keys(reasons)) {
		r.Backups = append(r.Backups, remainingBackup{describeLocation(location), id, reasons[id]})
	}
	return nil
}

// otherHolds returns the holds whose backups are elsewhere or no longer exist.
func (r *eraseReport) otherHolds() []string {
	return slices.DeleteFunc(slices.Clone(r.Holds), func(hold string) bool { return slices.Contains(r.listedHolds, hold) })
}

func (s *streamCommands) printEraseReport(r eraseReport) error {
	if s.json {
		return printJSON(s.out, r)
	}
	state := map[bool]string{true: "complete", false: "not complete"}
	w := newTable(s.out)
	fmt.Fprintf(w, "erase %d\t%s; requested at %s\n", r.ID, state[r.Complete], r.RequestedAt.Format(time.RFC3339))
	isAnyAway := false
	for _, m := range r.Members {
		isAnyAway = isAnyAway || !m.Complete && !m.Reachable
	}
	for _, m := range r.Members {
		text := state[m.Complete]
		switch {
		case !m.Complete && !m.Reachable:
			text += "; it is unreachable, and continues when it returns"
		case !m.Complete && isAnyAway:
			text += "; it waits for an unreachable voter for at most storage.erase_grace"
		}
		fmt.Fprintf(w, "member %s\t%s\n", escapeControls(m.NodeID, ""), text)
	}
	for _, id := range r.Quarantines {
		fmt.Fprintf(w, "quarantine\tmember %s has old data that no erase reaches; remove quarantine-* from its data directory\n",
			escapeControls(id, ""))
	}
	if !r.TierComplete {
		fmt.Fprintln(w, "tier\tnot complete; it needs tier.delete_after and some minutes; see `mainstem tier status`")
	}
	switch {
	case r.Backups == nil:
		fmt.Fprintln(w, "backups\tearlier ones can contain the data; --backups LOCATION names them")
	case len(r.Backups)+len(r.EmptyLocations)+len(r.otherHolds()) == 0:
		fmt.Fprintln(w, "backups\tnone contains the data")
	}
	for _, hold := range r.otherHolds() {
		fmt.Fprintf(w, "hold %s\tits backup can keep the data in the tier; if it no longer exists, run `mainstem tier release %[1]s`\n",
			escapeControls(hold, ""))
	}
	for _, location := range r.EmptyLocations {
		fmt.Fprintf(w, "backups\tnone found in %s; check this location\n", escapeControls(location, ""))
	}
	for _, b := range r.Backups {
		fmt.Fprintf(w, "backup %s\tin %s can contain the data: %s\n", escapeControls(b.ID, ""), escapeControls(b.Location, ""), b.Reason)
	}
	return w.Flush()
}
