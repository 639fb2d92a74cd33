package checkpoint

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/util/durable"
)

// A Transfer is a checkpoint to be imported from another location.
type Transfer struct {
	Manifest *Manifest
	// SinksCommitted is set if the checkpoint's sink output is recorded as committed.
	SinksCommitted bool
	// SinksLost names the sinks whose prepared output was lost; see [Store.SinksWithLostOutput].
	SinksLost []string
	// Notes are metadata files ([Store.SetNote]) that are written to the state directory before the checkpoint.
	Notes map[string][]byte
	// Open opens one of the checkpoint's files. It fails if the file is corrupt.
	Open func(name string) (io.ReadCloser, error)
}

// CheckCopyDestination returns an error if the state directory dir cannot receive a copied checkpoint. It is read-only.
func CheckCopyDestination(fs vfs.FS, dir string) error {
	if err := (directory{fs, dir}).checkCopyDestination(); err != nil {
		return fmt.Errorf("state directory %s: %w", dir, err)
	}
	return nil
}

// CopyTo creates a state directory at dir containing only this checkpoint. New checkpoints in dir get IDs above the
// next multiple of a million, so that they do not collide with the IDs of the original job. CopyTo fails if dir already
// has checkpoints. After any other failure or a crash, dir is a state directory without checkpoints.
func (t Transfer) CopyTo(fs vfs.FS, dir string) (err error) {
	to := directory{private(fs), dir}
	defer func() {
		if err != nil {
			err = fmt.Errorf("state directory %s: %w", dir, err)
		}
	}()
	if err := to.checkCopyDestination(); err != nil {
		return err
	}
	if err := mkdirAllSynced(to.fs, to.path); err != nil {
		return err
	}
	lock, err := to.lock()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	if err := to.checkCopyDestination(); err != nil {
		return err
	}
	if err := to.initialize(); err != nil {
		return err
	}
	return t.copy(to)
}

func (t Transfer) copy(to directory) error {
	dir := DirName(t.Manifest)
	tmp := to.join(checkpointsDirName, dir+tmpSuffix)
	if err := to.fs.RemoveAll(tmp); err != nil {
		return err
	}
	if err := to.fs.MkdirAll(tmp, 0o755); err != nil {
		return err
	}
	files := append([]File{{Name: manifestFileName, Size: -1}}, t.Manifest.Files...)
	for _, f := range files {
		if err := t.copyFile(directory{to.fs, tmp}, f); err != nil {
			return errors.Join(err, to.fs.RemoveAll(tmp))
		}
	}
	for name, content := range t.Notes {
		if err := to.writeAtomically(name, content); err != nil {
			return err
		}
	}
	if err := t.writeCommitted(to, tmp); err != nil {
		return err
	}
	if err := durable.Sync(to.fs.OpenDir(tmp)); err != nil {
		return err
	}
	if err := to.skipCheckpointIDs(t.Manifest.ID); err != nil {
		return err
	}
	if err := to.fs.Rename(tmp, to.join(checkpointsDirName, dir)); err != nil {
		return err
	}
	if err := to.sync(checkpointsDirName); err != nil {
		return err
	}
	return to.sync()
}

// writeCommitted writes the COMMITTED file for the copy, which is still in tmp.
func (t Transfer) writeCommitted(to directory, tmp string) error {
	manifest, err := readFile(to.fs, to.fs.PathJoin(tmp, manifestFileName))
	if err != nil {
		return err
	}
	var note []commitRecord
	if t.SinksCommitted {
		note = append(note, commitRecord{id: t.Manifest.ID, checksum: storedChecksum(manifest)})
	}
	for _, sink := range t.SinksLost {
		note = append(note, commitRecord{t.Manifest.ID, storedChecksum(manifest), sink})
	}
	return to.writeCommitRecords(note)
}

// copyFile copies a file, and checks that it has f's size; a size of -1 skips the check.
func (t Transfer) copyFile(to directory, f File) error {
	from, err := t.Open(f.Name)
	if err != nil {
		return err
	}
	defer from.Close()
	file, err := to.fs.Create(to.join(f.Name), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	n, err := io.Copy(struct{ io.Writer }{file}, from) // hide any ReadFrom method from io.Copy
	if err == nil && f.Size >= 0 && n != f.Size {
		err = corruptionError{fmt.Errorf("file %s has %d bytes instead of %d", f.Name, n, f.Size)}
	}
	if err == nil {
		err = file.Sync()
	}
	return errors.Join(err, file.Close())
}

// SetNote durably writes a named metadata file to the state directory, replacing any previous one. Its content is
// opaque to this package.
func (s *Store) SetNote(name string, content []byte) error {
	return s.wrapError("writing "+name, s.writeAtomically(name, content))
}

// Note returns the content of a file written by SetNote, or nil if there is none.
func (s *Store) Note(name string) ([]byte, error) {
	b, err := readFile(s.fs, s.join(name))
	if errors.Is(err, os.ErrNotExist) {
		return nil, s.wrapError("reading "+name, s.confirmAbsent(name))
	}
	return b, s.wrapError("reading "+name, err)
}

func (d directory) writeAtomically(name string, content []byte) error {
	tmp := name + tmpSuffix
	if err := d.write(tmp, content, true); err != nil {
		return err
	}
	if err := d.fs.Rename(d.join(tmp), d.join(name)); err != nil {
		return err
	}
	return d.sync()
}

// Decode parses the manifest in b. Its error wraps [ErrNewerVersion] or [ErrUnsupportedOldVersion] for an unsupported format, and otherwise
// indicates corruption. Large prepared output is in another file, and has no data in the result.
func Decode(b []byte) (*Manifest, error) { return decodeManifest(b) }

// ManifestName is the name of a checkpoint's manifest file.
const ManifestName = manifestFileName
