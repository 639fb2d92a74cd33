package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// A PinnedCheckpoint is a checkpoint that is protected from deletion until it is released, so that it can be copied. It is not
// safe for concurrent use.
type PinnedCheckpoint struct {
	Manifest *Manifest
	// Files lists all of the checkpoint's files, starting with the manifest.
	Files []PinnedFile
	// SinksLost is the value of [Store.SinksWithLostOutput] for this checkpoint when it was pinned.
	SinksLost []string

	files   directory // the checkpoint's directory
	release func()
}

// A PinnedFile is a file of a pinned checkpoint.
type PinnedFile struct {
	Name string
	Size int64
	// Identity identifies a table's content: two tables with the same Identity have the same content. It is valid only
	// within this process; 0 means unknown.
	Identity uint64
}

// Pin pins a checkpoint, protecting it from deletion until it is released.
func (s *Store) Pin(id uint64) (*PinnedCheckpoint, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.checkpoints, func(c *storedCheckpoint) bool { return c.id == id && c.manifest != nil && c.corruption == nil })
	if s.closed || i < 0 {
		return nil, fmt.Errorf("state directory %s: checkpoint %d no longer exists", s.path, id)
	}
	c := s.checkpoints[i]
	c.pinCount++
	k := &PinnedCheckpoint{Manifest: c.manifest, files: directory{s.fs, s.join(checkpointsDirName, c.dir)}}
	k.release = func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		c.pinCount--
	}
	info, err := s.fs.Stat(k.files.join(manifestFileName))
	if err == nil {
		_, k.SinksLost, err = s.commitStatus(c)
	}
	if err != nil {
		c.pinCount--
		return nil, s.wrapError("pinning a checkpoint", err)
	}
	k.Files = append(k.Files, PinnedFile{Name: manifestFileName, Size: info.Size()})
	for _, f := range c.manifest.Files {
		k.Files = append(k.Files, PinnedFile{f.Name, f.Size, c.tableIDs[f.Name]})
	}
	return k, nil
}

// Pin returns the checkpoint for copying. Another process may have the directory open, and may
// remove the checkpoint meanwhile.
func (c *CopySource) Pin() (*PinnedCheckpoint, error) {
	k := &PinnedCheckpoint{Manifest: c.Manifest, SinksLost: c.sinksWithLostOutput, files: directory{c.fs, c.join(checkpointsDirName, c.checkpoint.dir)}, release: func() {}}
	info, err := c.fs.Stat(k.files.join(manifestFileName))
	if err != nil {
		return nil, err
	}
	k.Files = append(k.Files, PinnedFile{Name: manifestFileName, Size: info.Size()})
	for _, f := range c.Manifest.Files {
		k.Files = append(k.Files, PinnedFile{Name: f.Name, Size: f.Size})
	}
	return k, nil
}

// ErrDeleted is returned by [PinnedCheckpoint] if the checkpoint or one of its files was deleted externally.
var ErrDeleted = errors.New("the checkpoint was removed")

// Open opens one of the checkpoint's files. If the file was deleted, the error wraps [ErrDeleted].
func (k *PinnedCheckpoint) Open(name string) (io.ReadCloser, error) {
	f, err := k.files.fs.Open(k.files.join(name))
	if err != nil {
		return nil, k.wrapMissingFileError(name, err)
	}
	return f, nil
}

// wrapMissingFileError wraps err, from opening a file, in [ErrDeleted] if the file is confirmed deleted.
func (k *PinnedCheckpoint) wrapMissingFileError(name string, err error) error {
	if errors.Is(err, os.ErrNotExist) {
		if err := k.files.confirmAbsent(name); err != nil {
			return err
		}
		return fmt.Errorf("checkpoint %d: %w: %w", k.Manifest.ID, ErrDeleted, err)
	}
	return err
}

// Verify checks one of the checkpoint's files. The error wraps [ErrCorrupt] if it is corrupt, or [ErrDeleted] if it was
// deleted.
func (k *PinnedCheckpoint) Verify(name string) error {
	if name == manifestFileName {
		b, err := readFile(k.files.fs, k.files.join(name))
		if err != nil {
			return k.wrapMissingFileError(name, err)
		}
		if _, err = decodeManifest(b); err != nil {
			return fmt.Errorf("checkpoint %d: %w: %w", k.Manifest.ID, ErrCorrupt, err)
		}
		return nil
	}
	path := k.files.join(name)
	i := slices.IndexFunc(k.Manifest.Files, func(f File) bool { return f.Name == name })
	if i < 0 {
		return fmt.Errorf("checkpoint %d has no file %s", k.Manifest.ID, name)
	}
	err := k.files.checkFile(k.Manifest.Files[i], name)
	if err == nil && strings.HasSuffix(name, ".sst") {
		err = verifyTable(k.files.fs, path)
	}
	var corruption corruptionError
	if errors.As(err, &corruption) {
		return fmt.Errorf("checkpoint %d: %w: %w", k.Manifest.ID, ErrCorrupt, err)
	}
	return err
}

// verifyTable checks the checksums of all blocks of a table.
func verifyTable(fs vfs.FS, path string) error {
	f, err := fs.Open(path)
	if err != nil {
		return err
	}
	readable, err := sstable.NewSimpleReadable(f)
	if err != nil {
		return errors.Join(err, f.Close())
	}
	var o sstable.ReaderOptions
	r, err := sstable.NewReader(context.Background(), readable, o)
	if err != nil {
		return errors.Join(corruptionError{fmt.Errorf("file %s is corrupt: %w", fs.PathBase(path), err)}, readable.Close())
	}
	if err = r.ValidateBlockChecksums(); err != nil {
		err = corruptionError{fmt.Errorf("file %s is corrupt: %w", fs.PathBase(path), err)}
	}
	return errors.Join(err, r.Close())
}

// Release unpins the checkpoint. It must be called exactly once.
func (k *PinnedCheckpoint) Release() { k.release() }

// lastTableIdentity is the last table identity assigned in this process.
var lastTableIdentity atomic.Uint64

// assignTableIDs returns an identity for each table of a checkpoint, by file name. A table that is already in the given
// map keeps its identity. That map must come from the same database.
func assignTableIDs(known map[string]uint64, m *Manifest) map[string]uint64 {
	tables := map[string]uint64{}
	for _, f := range m.Files {
		if !isImmutableFile(f.Name) {
			continue
		}
		id, ok := known[f.Name]
		if !ok {
			id = lastTableIdentity.Add(1)
		}
		tables[f.Name] = id
	}
	return tables
}
