// Package quarantine writes the quarantine files of the direct runner: the [Elements] on which user code keeps failing, and
// the [RejectedRows] of destinations.
//
// Invariant: each record appears in exactly one visible file. A file stays hidden while a restart could repeat its records.
package quarantine

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/runner/env"
	"github.com/millrace/millrace/internal/runner/poison"
	"github.com/millrace/millrace/internal/util/durable"
)

// A Directory is the quarantine directory of a job.
type Directory struct {
	FS   vfs.FS
	Path string
	// StateDir and Owner are the path and the ID of the job's state directory.
	StateDir, Owner string

	Rules *poison.Rules // nil if quarantine is disabled
	Tally *poison.QuarantineCounter
	Host  env.Host
	Log   *slog.Logger
}

// hiddenSuffix includes the state directory's ID, because several jobs may share a quarantine directory.
func (d *Directory) hiddenSuffix() string { return "." + d.Owner + ".pending" }

func (d *Directory) wrapError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("quarantine directory %s (-quarantine-dir, or millrace.Options.QuarantineDir): %w", d.Path, err)
}

// create creates the directory and syncs its ancestors.
func (d *Directory) create() error {
	if err := d.FS.MkdirAll(d.Path, 0o777); err != nil {
		return err
	}
	for dir := d.Path; dir != d.StateDir && dir != d.FS.PathDir(dir); {
		dir = d.FS.PathDir(dir)
		if err := durable.Sync(d.FS.OpenDir(dir)); err != nil && !errors.Is(err, fs.ErrPermission) { // if permission is denied, the job cannot have changed the directory
			return err
		}
	}
	return nil
}

func (d *Directory) readFile(path string) ([]byte, error) {
	f, err := d.FS.Open(path)
	if err != nil {
		return nil, err
	}
	content, err := io.ReadAll(f)
	return content, errors.Join(err, f.Close())
}
