package scriptedjob

import (
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
)

// stateDir is the state directory on the job's disk.
const stateDir = "/state"

// ExportCheckpoint copies the latest checkpoint to a new state directory on the machine's disk.
func (j *Job) ExportCheckpoint(dir string) error {
	return copyCheckpoint(j.disk, stateDir, vfs.Default, dir)
}

// ImportCheckpoint replaces the job's state directory by a copy of one on the machine's disk. The job must not be running.
func (j *Job) ImportCheckpoint(dir string) error {
	j.disk = vfs.NewCrashableMem()
	return copyCheckpoint(vfs.Default, dir, j.disk, stateDir)
}

func copyCheckpoint(from vfs.FS, fromDir string, to vfs.FS, toDir string) error {
	r, err := checkpoint.OpenReader(from, fromDir, backend.DefaultKeyGroups)
	if err != nil {
		return err
	}
	return errors.Join(r.CopyTo(to, toDir), r.Close())
}
