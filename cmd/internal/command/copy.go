package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"text/tabwriter"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/remote"
	"github.com/millrace/millrace/objectstore"
)

func runCopy(args []string, _, _ io.Writer) error {
	if len(args) != 2 {
		return usageError{errors.New("millrace copy needs the checkpoint to copy and the destination directory or URL as its two arguments")}
	}
	return copyCheckpoint(args[0], args[1])
}

// copyCheckpoint copies a checkpoint. The source and the destination may each be a directory or an object store URL,
// but they cannot both be URLs.
func copyCheckpoint(from, to string) error {
	switch {
	case objectstore.IsURL(from) && objectstore.IsURL(to):
		return errors.New("cannot copy between two object stores; copy through a local directory, or use the store's own tools")
	case objectstore.IsURL(from):
		return downloadCheckpoint(from, to)
	}
	found, err := checkpoint.Find(vfs.Default, filepath.Clean(from), backend.DefaultKeyGroups)
	if err != nil {
		return err
	}
	if found.Fallback != nil {
		return fallbackError(found.Fallback, found.Path())
	}
	if objectstore.IsURL(to) {
		return uploadCheckpoint(found, to)
	}
	return found.CopyTo(to)
}

// fallbackError refuses to copy an earlier checkpoint in place of the latest, because the copy would not show that.
func fallbackError(f *checkpoint.Fallback, earlier string) error {
	return fmt.Errorf("%v, and a job that starts from the copy would commit results a second time; to copy the earlier checkpoint, name it: %s", f, earlier)
}

func downloadCheckpoint(from, to string) (err error) {
	ctx := context.Background()
	url, checkpointName := remote.ParseURL(from)
	bucket, err := objectstore.Open(ctx, url)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, bucket.Close()) }()
	skipped := map[string]error{}
	for {
		found, err := remote.FindCheckpoint(ctx, bucket, url, checkpointName, backend.DefaultKeyGroups, skipped, slog.Default())
		if err != nil {
			return err
		}
		if found.Fallback != nil {
			return fallbackError(found.Fallback, fmt.Sprintf("%s#%d", url, found.Manifest.ID))
		}
		err = found.CopyTo(ctx, vfs.Default, to, nil)
		if !remote.IsCorrupt(err) {
			return err
		}
		skipped[found.Name()] = err
	}
}

func uploadCheckpoint(from *checkpoint.CopySource, to string) (err error) {
	ctx := context.Background()
	bucket, err := objectstore.Open(ctx, to)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, bucket.Close()) }()
	pinned, err := from.Pin()
	if err != nil {
		return err
	}
	defer pinned.Release()
	return remote.Copy(ctx, bucket, to, pinned, from.SinksCommitted, remote.Options{
		By: fmt.Sprintf("millrace copy, process %d", os.Getpid()), Now: time.Now,
	})
}

// listRemoteCheckpoints lists the checkpoints in an object store.
func listRemoteCheckpoints(url string, stdout io.Writer) (err error) {
	ctx := context.Background()
	bucket, err := objectstore.Open(ctx, url)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, bucket.Close()) }()
	found, err := remote.List(ctx, bucket, url)
	if err != nil {
		return err
	}
	w := tabwriter.NewWriter(stdout, 0, 0, 2, ' ', 0)
	for _, c := range found {
		switch {
		case c.Err != nil:
			fmt.Fprintf(w, "%s\tcorrupt or incomplete: %v\n", c.Name, c.Err)
		case c.Finished:
			fmt.Fprintf(w, "%s\t%s\t%d bytes\tjob finished\n", c.Name, c.Created.UTC().Format(time.RFC3339), c.Bytes)
		default:
			fmt.Fprintf(w, "%s\t%s\t%d bytes\n", c.Name, c.Created.UTC().Format(time.RFC3339), c.Bytes)
		}
	}
	return w.Flush()
}
