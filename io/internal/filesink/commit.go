package filesink

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"slices"

	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/io/internal/stored"
	"github.com/millrace/millrace/model/sink"
)

// A commitBatch holds the committables of one Commit or Abort call, with their file lists loaded.
type commitBatch struct {
	naming *fileNaming
	// committables holds the committables. A list file (see listFileRef) is loaded as an additional committable, which precedes
	// the committable that refers to the list file.
	committables []committable
	// misnamedFiles holds files that do not match the sink's naming, because they were prepared with another path, suffix
	// or shard count.
	misnamedFiles []string
	listFiles     []string // list files that exist
	// isRetry is set if this commit is a retry and the earlier attempt already removed a list file (see listFileRef).
	// That attempt must then also have removed the earlier job's output.
	isRetry bool
	// missingListFile holds committables whose list file (see listFileRef) disappeared before they were committed. The names of
	// the prepared files in that list are unknown.
	missingListFile []committable
}

// Commit gives the prepared files their final names.
func (s *Files) Commit(ctx context.Context, prepared []sink.Committable) error {
	if err := s.commit(ctx, prepared); err != nil {
		return fmt.Errorf("%s: committing %s: %w", s.Name, s, err)
	}
	return nil
}

func (s *Files) commit(ctx context.Context, prepared []sink.Committable) error {
	b, err := s.decodeCommittables(ctx, prepared)
	if err != nil || len(b.committables)+len(b.misnamedFiles)+len(b.missingListFile) == 0 {
		return err
	}
	var files []preparedFile
	for _, c := range b.committables {
		files = append(files, c.Files...)
	}
	if err := b.removeReplacedFiles(ctx, files); err != nil {
		return err
	}
	missing, other, err := b.publish(ctx, s.Options.Overwrite)
	if err != nil {
		return err
	}
	switch err := b.naming.dest.sync(files); {
	case len(missing.Things) > 0 && errors.Is(err, fs.ErrNotExist):
		missing.Lost = true
		return filesElsewhereError{missing, missingDirMessage(missing, b.naming.path(""))}
	case len(b.committables) > 0 && err != nil:
		return err
	}
	if len(b.misnamedFiles) > 0 {
		missing.Things, missing.Lost = append(missing.Things, b.misnamedFiles...), true
		return filesElsewhereError{missing, namingMismatchMessage(b.misnamedFiles)}
	}
	if other {
		missing.Lost = true
		return filesElsewhereError{missing, wrongDirectoryMessage(missing, b.naming.path(""))}
	}
	if !missing.Lost {
		if err := b.markPartitions(ctx, missing.Things); err != nil {
			return err
		}
	}
	if len(missing.Things) > 0 {
		return missing // keep the list files until cleanup, so that a repeated Commit returns the same error
	}
	return b.removeListFiles(ctx)
}

// removeReplacedFiles removes an earlier job's output files. It skips a file if one of the given prepared files has the
// same final name and will overwrite it.
func (b *commitBatch) removeReplacedFiles(ctx context.Context, files []preparedFile) error {
	var old []replacedFile
	for _, c := range b.committables {
		old = append(old, c.Replaced...)
	}
	if len(old) == 0 || b.isRetry {
		return nil
	}
	final := map[stored.Path]bool{}
	for _, f := range files {
		final[f.Final] = true
	}
	old = slices.DeleteFunc(old, func(r replacedFile) bool { return final[r.Name] })

	// A partition must not look complete while its files are removed.
	for _, markers := range []bool{true, false} {
		err := forEachParallel(len(old), ioConcurrency, func(i int) error {
			if b.naming.isMarker(string(old[i].Name)) != markers {
				return nil
			}
			return old[i].remove(ctx, b.naming)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// publish renames the prepared files to their final names. Its first result lists the missing files, which exist under
// neither their temporary nor their final name. Its second result reports whether any missing file was written to a
// different directory.
func (b *commitBatch) publish(ctx context.Context, overwrite bool) (missing *sink.MissingOutputError, other bool, err error) {
	missing = &sink.MissingOutputError{Lost: len(b.missingListFile) > 0}
	for _, c := range b.missingListFile {
		missing.Things = append(missing.Things, fmt.Sprintf("%s (the list of %s)", b.naming.path(string(c.List.Name)), plural.Format(c.List.Files, "file")))
	}
	for _, c := range b.committables {
		exists := make([]bool, len(c.Files))
		err := forEachParallel(len(c.Files), ioConcurrency, func(i int) (err error) {
			exists[i], err = c.Files[i].rename(ctx, b.naming, overwrite)
			return err
		})
		if err != nil {
			return nil, false, err
		}
		for i, f := range c.Files {
			if !exists[i] {
				missing.Things = append(missing.Things, b.naming.path(string(f.Final)))
			}
		}
		other = other || slices.Contains(exists, false) && c.wasWrittenElsewhere(b.naming.dest)
	}
	return missing, other, nil
}

func (b *commitBatch) removeListFiles(ctx context.Context) error {
	return forEachParallel(len(b.listFiles), ioConcurrency, func(i int) error { return b.naming.dest.remove(ctx, b.listFiles[i]) })
}

// Sweep implements [sink.Sweeper]. It removes the temporary files whose names contain the given owner, which is the ID
// of a job's state directory.
func (s *Files) Sweep(ctx context.Context, owner string) (removed int, err error) {
	names := s.newFileNaming()
	var left committable
	err = names.list(ctx, true, func(o parsedFileName) {
		if o.owner == owner && owner != "" {
			left.Files = append(left.Files, preparedFile{Temporary: stored.Path(o.name)})
		}
	})
	if err == nil {
		err = left.removeTemporaryFiles(ctx, names)
	}
	if err != nil {
		return 0, fmt.Errorf("%s: %w", s.Name, err)
	}
	return len(left.Files), nil
}

// Abort removes prepared files that were not committed.
func (s *Files) Abort(ctx context.Context, prepared []sink.Committable) error {
	b, err := s.decodeCommittables(ctx, prepared)
	for _, c := range slices.Concat(b.committables, b.missingListFile) {
		err = errors.Join(err, c.removeTemporaryFiles(ctx, b.naming))
	}
	err = errors.Join(err, b.removeListFiles(ctx))
	if len(b.misnamedFiles) > 0 {
		err = errors.Join(err, errors.New(namingMismatchMessage(b.misnamedFiles)))
	}
	if err != nil {
		return fmt.Errorf("%s: removing prepared files for %s: %w", s.Name, s, err)
	}
	return nil
}

// decodeCommittables decodes the prepared committables into a batch.
func (s *Files) decodeCommittables(ctx context.Context, prepared []sink.Committable) (b commitBatch, err error) {
	if err := s.Validate(); err != nil {
		return commitBatch{}, err
	}
	b.naming = s.newFileNaming()
	for _, p := range prepared {
		if p.Data == nil {
			continue
		}
		var c committable
		if err := stored.Decode("committable", p.Data, committableVersion, &c); err != nil {
			return commitBatch{}, err
		}
		if c.List == nil || !c.matchesNaming(b.naming) {
			b.add(c)
		} else if err := b.addWithListFile(ctx, c); err != nil {
			return commitBatch{}, err
		}
	}
	return b, nil
}

func (b *commitBatch) add(c committable) {
	if c.matchesNaming(b.naming) {
		b.committables = append(b.committables, c)
		return
	}
	for _, f := range c.Files {
		b.misnamedFiles = append(b.misnamedFiles, string(f.Temporary))
	}
	for _, r := range c.Replaced {
		b.misnamedFiles = append(b.misnamedFiles, string(r.Name))
	}
	if c.List != nil {
		b.misnamedFiles = append(b.misnamedFiles, string(c.List.Name))
	}
}

func (b *commitBatch) addWithListFile(ctx context.Context, c committable) error {
	listed, exists, err := c.List.read(ctx, b.naming)
	if err != nil {
		return err
	}
	if exists {
		listed.Folder = c.Folder
		b.add(listed)
		b.committables, b.listFiles = append(b.committables, c), append(b.listFiles, string(c.List.Name))
		return nil
	}
	for _, f := range c.Files {
		if _, _, err := b.naming.dest.stat(ctx, string(f.Temporary)); err == nil {
			b.missingListFile = append(b.missingListFile, c)
			return nil
		} else if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	b.committables, b.isRetry = append(b.committables, c), true
	return nil
}

func (r replacedFile) remove(ctx context.Context, n *fileNaming) error {
	size, modified, err := n.dest.stat(ctx, string(r.Name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if size != r.Size || modified != r.Modified {
		return nil // another writer has replaced the file, so keep it
	}
	return n.dest.remove(ctx, string(r.Name))
}

// rename idempotently gives the file its final name. It returns false if neither the temporary nor the final file exists.
func (f preparedFile) rename(ctx context.Context, n *fileNaming, overwrite bool) (exists bool, err error) {
	size, _, err := n.dest.stat(ctx, string(f.Temporary))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return f.verifyCommitted(ctx, n.dest)
	case err != nil:
		return false, err
	case size != f.Size:
		return false, fmt.Errorf("%s was prepared with %d bytes but has %d: it was modified externally, or the disk lost data; restore an earlier checkpoint", n.path(string(f.Temporary)), f.Size, size)
	}
	return true, n.dest.publish(ctx, f, overwrite)
}

func fileExistsError(final, temporary string) error {
	return fmt.Errorf("%s was created after the job started; move it away and resume, and it will be replaced by %s", final, temporary)
}

// verifyCommitted verifies that the final file matches the prepared file, whose temporary name no longer exists.
func (f preparedFile) verifyCommitted(ctx context.Context, at destination) (exists bool, err error) {
	size, sum, err := checksum(ctx, at, string(f.Final))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if size != f.Size || sum != f.Checksum {
		return false, fmt.Errorf("prepared file %s is missing, and %s has different content: %d bytes with checksum %08x instead of %d with %08x; restore the file, or an earlier checkpoint",
			at.path(string(f.Temporary)), at.path(string(f.Final)), size, sum, f.Size, f.Checksum)
	}
	return true, nil
}

func checksum(ctx context.Context, at destination, name string) (size int64, sum uint32, err error) {
	file, err := at.open(ctx, name)
	if err != nil {
		return 0, 0, err
	}
	defer file.Close()
	hash := crc32.New(castagnoli)
	size, err = io.Copy(hash, file)
	return size, hash.Sum32(), err
}
