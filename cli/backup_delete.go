package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"mainstem/adminapi/wire"
	"mainstem/backup"
	"mainstem/objectstore"
)

func (b *backupCommands) deleteCommand() *cobra.Command {
	var keepHold bool
	cmd := &cobra.Command{
		Use:   "delete LOCATION ID",
		Short: "Delete a backup",
		Long: "Delete a backup on which no other backup is based. If the backup refers to archived data, the command " +
			"first releases its hold in the cluster at --url. Do not run it while a backup is being created in the " +
			"same location.",
		Args: argCount(2, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := b.delete(cmd.Context(), args[0], args[1], keepHold); err != nil {
				return err
			}
			return b.printResult(map[string]string{"deleted": args[1]}, "deleted backup %s", args[1])
		},
	}
	b.addTargetFlags(cmd)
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
	h, err := backup.CheckDelete(ctx, store, id)
	if err != nil {
		return err
	}
	bucket, isBucket := store.(objectstore.Bucket)
	if ids, err := store.List(ctx); err != nil || !isBucket && len(ids) > 1 {
		return errors.Join(fmt.Errorf("cannot delete a single backup from %s", location), err)
	}
	if h.Hold != "" && !keepHold { // The manifest still exists, so the command can be repeated.
		if err := b.release(ctx, h); err != nil {
			return fmt.Errorf("%w; nothing was deleted; select the cluster with --url, or add --keep-hold", err)
		}
	}
	if !isBucket {
		return os.Remove(location)
	}
	if err := backup.Delete(ctx, bucket, id); err != nil {
		return fmt.Errorf("delete backup %s: %w; run the command again", id, err)
	}
	if dir, ok := store.(objectstore.Directory); ok {
		return os.Remove(filepath.Join(string(dir), id))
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
