package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"mainstem/httpapi/adminapi/wire"
	"mainstem/node/convert"
	"mainstem/storage/backup"
	"mainstem/storage/objectstore"
)

// unusedHold is the ID of no hold. Its release changes nothing, but needs the right cluster, access and a quorum.
const unusedHold = "none"

// backupFolder is a location in the file system. A path and a URL with file:// have different types.
type backupFolder interface {
	CheckLinks() error
	RemoveEmpty(dir string) error
}

func (b *backupCommands) deleteCommand() *cobra.Command {
	var keepHold bool
	var confirm confirmation
	cmd := &cobra.Command{
		Use:   "delete LOCATION ID",
		Short: "Delete a backup",
		Long: "Delete a backup on which no other backup is based. If the backup refers to archived data, the command " +
			"also releases its hold in the cluster at --url. Do not run it while a backup is being created in the " +
			"same location.",
		Args: argCount(2, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := confirm.askOnTerminal(cmd, "would delete backup "+args[1]+irreversible); err != nil {
				return err
			}
			if err := b.delete(cmd.Context(), args[0], args[1], keepHold); err != nil {
				return err
			}
			return b.printResult(map[string]string{"deleted": args[1]}, "deleted backup %s", args[1])
		},
	}
	b.addTargetFlags(cmd)
	confirm.addFlag(cmd)
	b.addDataDirFlag(cmd.Flags())
	cmd.Flags().BoolVar(&keepHold, "keep-hold", false,
		"do not contact the cluster; use this if it no longer exists, or if you keep a copy of the backup")
	return cmd
}

func (b *backupCommands) delete(ctx context.Context, location, id string, keepHold bool) (err error) {
	if location == "-" {
		return errors.New("the standard input cannot be deleted; name a directory, a tar file or a bucket")
	}
	store, err := objectstore.OpenForReading(location, b.stores)
	if err != nil {
		return fmt.Errorf("open %s: %w", location, err)
	}
	defer func() { err = errors.Join(err, store.Close(err == nil)) }()
	h, err := backup.CheckDelete(ctx, convert.Backups(store), id)
	if err != nil {
		return err
	}
	releases := h.Hold != "" && !keepHold
	if releases {
		if err := b.release(ctx, backup.Header{ClusterID: h.ClusterID, Hold: unusedHold}); err != nil {
			return fmt.Errorf("%w; nothing was deleted; select the cluster with --url, or add --keep-hold", err)
		}
	}
	// A backup that can be restored must never lose its hold.
	if err := deleteManifest(ctx, store, location, id); err != nil {
		return h.ExplainHold(fmt.Errorf("delete backup %s: %w", id, err))
	}
	if releases {
		if err = b.release(ctx, h); err != nil {
			err = fmt.Errorf("%w; the backup no longer exists, so run `mainstem tier release %s`", err, h.Hold)
		}
	} else if h.ClusterID == "" && !keepHold {
		fmt.Fprintf(b.progress, "warning: backup %s had no readable manifest, so a hold on archived data can remain; "+
			"compare `mainstem tier status` with `mainstem backup list --json` of all locations, "+
			"and run `mainstem tier release HOLD`\n", id)
	}
	if bucket, ok := store.(objectstore.Bucket); ok {
		err = errors.Join(err, b.deleteObjects(ctx, bucket, id))
	}
	return err
}

// deleteManifest deletes the manifest of a backup, or the tar file that contains it.
func deleteManifest(ctx context.Context, store objectstore.Store, location, id string) error {
	if folder, ok := store.(backupFolder); ok {
		if err := folder.CheckLinks(); err != nil {
			return fmt.Errorf("%w; its target can be based on this backup, so repair or remove the link", err)
		}
	}
	if bucket, ok := store.(objectstore.Bucket); ok {
		return backup.DeleteManifest(ctx, bucket, id)
	}
	return objectstore.RemoveArchive(ctx, objectstore.ArchivePath(location), func(name string) bool {
		return name == id+"/" || backup.IsObjectOf(id, name)
	})
}

func (b *backupCommands) deleteObjects(ctx context.Context, bucket objectstore.Bucket, id string) error {
	kept, err := backup.DeleteObjects(ctx, bucket, id)
	if err != nil {
		return fmt.Errorf("delete backup %s: %w; run the command again", id, err)
	}
	if kept > 0 {
		b.note("%s/ remains, because it has files that do not belong to the backup (%d)", id, kept)
	}
	if folder, ok := bucket.(backupFolder); ok {
		return folder.RemoveEmpty(id)
	}
	return nil
}

func (b *backupCommands) release(ctx context.Context, h backup.Header) error {
	change := wire.TierChange{Release: h.Hold, ClusterID: h.ClusterID}
	if _, err := b.request(ctx, http.MethodPost, wire.TierChangePath, change); err != nil {
		return fmt.Errorf("release the archived data of the backup: %w", err)
	}
	return nil
}
