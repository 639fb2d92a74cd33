package checkpoint

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// DirName returns the name of a checkpoint's subdirectory in the checkpoints directory.
func DirName(m *Manifest) string { return checkpointDir(m.ID, m.Savepoint) }

// CheckSavepoint returns an error if name is invalid or already used as a savepoint name. The empty name means no
// savepoint and is always valid.
func (s *Store) CheckSavepoint(name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.checkSavepoint(name)
}

func (s *Store) checkSavepoint(name string) error {
	switch {
	case name == "":
		return nil
	case !savepointName.MatchString(name):
		return fmt.Errorf("the savepoint name %q must have only letters, digits, '.', '_' and '-', and at most 100 characters", name)
	case isLeftoverName(name):
		return fmt.Errorf("the savepoint name %q ends in a suffix reserved for unfinished checkpoints; choose another name", name)
	}
	for _, c := range s.checkpoints {
		if c.savepoint == name {
			return fmt.Errorf("the savepoint %q already exists as checkpoint %d; choose another name", name, c.id)
		}
	}
	return nil
}

// A ListedCheckpoint is a checkpoint in a state directory.
type ListedCheckpoint struct {
	Manifest *Manifest // nil if the checkpoint is corrupt
	Dir      string    // name of the checkpoint's subdirectory in the checkpoints directory
	Bytes    int64
	Err      error // why the checkpoint is unusable, or nil
}

// List lists the checkpoints of a state directory, newest first. It is read-only.
func List(fs vfs.FS, dir string) (list []ListedCheckpoint, err error) {
	d := directory{fs, dir}
	used, err := d.inspectForReading()
	if err == nil && !used {
		err = fmt.Errorf("%w: it is empty or does not exist", ErrNotStateDirectory)
	}
	var found []*storedCheckpoint
	if err == nil {
		found, _, err = d.listCheckpoints()
	}
	if err != nil {
		return nil, fmt.Errorf("state directory %s: %w", dir, err)
	}
	for _, s := range found {
		broken := d.verifyCheckpoint(s) // also reads the manifest
		list = append(list, ListedCheckpoint{Manifest: s.manifest, Dir: s.dir, Bytes: s.size(), Err: broken})
	}
	return list, nil
}

// A CopySource is a checkpoint that can be copied to another state directory.
type CopySource struct {
	directory
	checkpoint *storedCheckpoint
	// Manifest is the manifest of the checkpoint.
	Manifest *Manifest
	// Fallback is nil unless a state directory has had a newer checkpoint. It is always nil for a checkpoint's own path.
	Fallback *Fallback
	// Skipped and SinksCommitted have the same meaning as in [Inspection].
	Skipped             []SkippedCheckpoint
	SinksCommitted      bool
	sinksWithLostOutput []string // as in [Store.SinksWithLostOutput]
}

// Find locates the checkpoint at path, which is either a checkpoint's directory or a state directory. For a state
// directory, it selects the newest intact checkpoint. It is read-only.
func Find(fs vfs.FS, path string, keyGroups int) (*CopySource, error) {
	c, err := findCheckpoint(fs, path, keyGroups)
	if err != nil {
		return nil, fmt.Errorf("checkpoint %s: %w", path, err)
	}
	return c, nil
}

func findCheckpoint(fs vfs.FS, path string, keyGroups int) (*CopySource, error) {
	path = fs.PathJoin(path) // cleans the path
	d := directory{fs, path}
	var found []*storedCheckpoint
	var commits []commitRecord
	if _, err := fs.Stat(d.join(manifestFileName)); err == nil {
		name := fs.PathBase(path)
		d.path = fs.PathDir(fs.PathDir(path))
		all, _, err := d.listCheckpoints()
		if err != nil {
			return nil, err
		}
		i := slices.IndexFunc(all, func(s *storedCheckpoint) bool { return s.dir == name })
		if i < 0 || d.join(checkpointsDirName, name) != fs.PathJoin(path) {
			return nil, errors.New("the checkpoint was moved or renamed; its directory must be named after its number and be inside a directory named checkpoints")
		}
		found = all[i : i+1]
	} else if !errors.Is(err, os.ErrNotExist) {
		return nil, err
	} else {
		used, err := d.inspectForReading()
		if err != nil {
			return nil, err
		}
		if used {
			// Read the records first, because a running job may add a checkpoint that the listing lacks.
			commits, err = d.readCommitRecords()
			if err != nil {
				return nil, err
			}
			found, _, err = d.listCheckpoints()
			if err != nil {
				return nil, err
			}
		}
	}
	base, skipped, err := d.newestIntactCheckpoint(found, keyGroups, discardLogger)
	if err != nil {
		return nil, err
	}
	if base == nil {
		return nil, errors.New("no checkpoint found; specify a checkpoint's directory, or a state directory that has checkpoints")
	}
	c := &CopySource{directory: d, checkpoint: base, Manifest: base.manifest, Skipped: skipped}
	if len(skipped) > 0 || hasCommittedAfter(commits, base.id) {
		c.Fallback = &Fallback{To: base.manifest}
	}
	c.SinksCommitted, c.sinksWithLostOutput, err = d.commitStatus(base)
	return c, err
}

// Path returns the checkpoint's own directory.
func (c *CopySource) Path() string { return c.join(checkpointsDirName, c.checkpoint.dir) }

// CheckNotInUse returns an error if a process has the checkpoint's state directory open.
func (c *CopySource) CheckNotInUse() error {
	if _, err := c.fs.Stat(c.join(lockFileName)); err != nil {
		return nil
	}
	lock, err := c.lockWithTimeout(time.Second) // another process may be running the same check
	if err == nil {
		return lock.Close()
	} else if errors.Is(err, ErrLocked) {
		return err
	}
	return nil // for example, a read-only disk
}

// CopyTo creates a state directory at dir containing only this checkpoint, like [Transfer.CopyTo].
func (c *CopySource) CopyTo(dir string) error {
	open := func(name string) (io.ReadCloser, error) {
		return c.fs.Open(c.join(checkpointsDirName, c.checkpoint.dir, name))
	}
	return Transfer{Manifest: c.Manifest, SinksCommitted: c.SinksCommitted, SinksLost: c.sinksWithLostOutput, Open: open}.CopyTo(c.fs, dir)
}

// checkCopyDestination returns an error if d cannot receive a copied checkpoint.
func (d directory) checkCopyDestination() error {
	used, err := d.inspect()
	if err != nil || !used {
		return err
	}
	found, _, err := d.listCheckpoints()
	if err == nil && len(found) > 0 {
		err = fmt.Errorf("the directory already contains checkpoint %d; specify an empty directory, or one that does not exist yet", found[0].id)
	}
	if _, missing := d.fs.Stat(d.join(InboxDir)); err == nil && missing == nil {
		err = errors.New("the directory already contains received messages; specify an empty directory, or one that does not exist yet")
	}
	return err
}
