package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/objectstore"
)

// A Checkpoint is an uploaded checkpoint that was intact when it was found.
type Checkpoint struct {
	bucketPrefix
	fileList *fileList
	name     string
	// Manifest is the manifest of the checkpoint.
	Manifest *checkpoint.Manifest
	// SinksCommitted is set if the sinks had committed the checkpoint's output; see [checkpoint.Inspection].
	SinksCommitted bool
	// Fallback is nil unless a newer checkpoint is corrupt. It is always nil for a checkpoint that a selector names.
	Fallback *checkpoint.Fallback
}

// ParseURL splits a URL into the bucket URL and the fragment. The fragment selects a checkpoint by its ID or by its
// savepoint name, as in s3://bucket/flights#before-v2.
func ParseURL(url string) (bucket, selector string) {
	bucket, selector, _ = strings.Cut(url, "#")
	return bucket, selector
}

// FindCheckpoint returns the newest intact checkpoint or, if selector is not "", the one with that ID or savepoint name. The
// skipped map, which may be nil, lists checkpoints to skip because they proved corrupt after an earlier call.
func FindCheckpoint(ctx context.Context, b objectstore.Bucket, url, selector string, keyGroups int, skipped map[string]error, log *slog.Logger) (*Checkpoint, error) {
	s, err := findCheckpointWithRetries(ctx, bucketPrefix{b, url}, selector, keyGroups, skipped, log)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", url, err)
	}
	return s, nil
}

// maxFindAttempts is the number of attempts that findCheckpointWithRetries makes if the listed checkpoints are deleted concurrently.
const maxFindAttempts = 10

func findCheckpointWithRetries(ctx context.Context, p bucketPrefix, selector string, keyGroups int, skipped map[string]error, log *slog.Logger) (*Checkpoint, error) {
	id, err := p.readSequenceID(ctx)
	if err != nil {
		return nil, err
	}
	for try := 1; ; try++ {
		names, err := p.listCheckpointNames(ctx)
		if err != nil {
			return nil, err
		}
		s, broken, err := p.newestIntactCheckpoint(ctx, names, selector, id, keyGroups, skipped, log)
		if s != nil || err != nil {
			return s, err
		}
		now, err := p.listCheckpointNames(ctx)
		switch {
		case err != nil:
			return nil, err
		case broken != nil && !slices.Equal(now, names) && try < maxFindAttempts: // another process is still uploading; retry
		case broken != nil:
			return nil, fmt.Errorf("%w:\n%w", checkpoint.ErrNoIntactCheckpoint, errors.Join(broken...))
		case selector != "":
			return nil, fmt.Errorf("there is no checkpoint %s", selector)
		case id == "":
			return nil, errors.New("no checkpoints found: the prefix is empty")
		default:
			return nil, errors.New("there is no checkpoint yet")
		}
	}
}

// newestIntactCheckpoint returns the first checkpoint in the given list that matches the selector and is intact. If
// there is none, it returns the reason why each matching checkpoint is corrupt.
func (p bucketPrefix) newestIntactCheckpoint(ctx context.Context, names []string, selector, id string, keyGroups int, skipped map[string]error, log *slog.Logger) (_ *Checkpoint, broken []error, _ error) {
	sizes, err := p.objectSizes(ctx)
	if err != nil {
		return nil, nil, err
	}
	for _, name := range names {
		if !matchesSelector(name, selector) {
			continue
		}
		err := skipped[name]
		if err == nil {
			var s *Checkpoint
			s, err = p.openCheckpoint(ctx, name, sizes)
			if err == nil && s.fileList.ID != id {
				err = corruptionError{errors.New("the checkpoint was copied here from another state directory")}
			}
			if err == nil && s.Manifest.KeyGroups != keyGroups {
				return nil, nil, fmt.Errorf("checkpoint %d: %w: the state has %d, but the pipeline requests %d", s.Manifest.ID, checkpoint.ErrKeyGroupCountChanged, s.Manifest.KeyGroups, keyGroups)
			}
			if err == nil {
				if broken != nil && selector == "" {
					s.Fallback = &checkpoint.Fallback{To: s.Manifest}
				}
				return s, nil, nil
			}
			var corruption corruptionError
			if !errors.As(err, &corruption) {
				return nil, nil, err
			}
			log.Warn("an uploaded checkpoint is corrupt or incomplete; trying the previous one", "in", p.url, "checkpoint", name, "reason", err)
		}
		broken = append(broken, fmt.Errorf("%s: %w", name, err))
	}
	return nil, broken, nil
}

// matchesSelector reports whether selector names the checkpoint.
func matchesSelector(name, selector string) bool {
	m := checkpointPattern.FindStringSubmatch(name)
	if selector == "" || selector == m[3] {
		return true
	}
	n, err := strconv.ParseUint(selector, 10, 64)
	return err == nil && n == parseNumber(m[2])
}

// openCheckpoint reads the list and the manifest of a checkpoint, but not its tables.
func (p bucketPrefix) openCheckpoint(ctx context.Context, name string, sizes map[string]int64) (*Checkpoint, error) {
	l, err := p.readFileList(ctx, name)
	if err != nil {
		return nil, err
	}
	if err := l.checkComplete(sizes); err != nil {
		return nil, err
	}
	s := &Checkpoint{bucketPrefix: p, fileList: l, name: name, SinksCommitted: l.Committed}
	r, err := s.openFile(ctx, checkpoint.ManifestName)
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(r)
	if err = errors.Join(err, r.Close()); err != nil {
		return nil, err
	}
	s.Manifest, err = checkpoint.Decode(b)
	switch {
	case errors.Is(err, checkpoint.ErrNewerVersion):
		return nil, fmt.Errorf("%s: %w; run the newer version", name, err)
	case errors.Is(err, checkpoint.ErrUnsupportedOldVersion):
		return nil, fmt.Errorf("%s: %w", name, err)
	case err != nil:
		return nil, corruptionError{err}
	case s.Manifest.ID != l.Checkpoint || s.Manifest.Savepoint != l.Savepoint:
		return nil, corruptionError{fmt.Errorf("the manifest belongs to checkpoint %s", checkpoint.DirName(s.Manifest))}
	}
	return s, nil
}

// openFile opens one of the checkpoint's files. Reading it ends in an error if it is corrupt.
func (s *Checkpoint) openFile(ctx context.Context, name string) (io.ReadCloser, error) {
	for _, f := range s.fileList.Files {
		if f.Name != name {
			continue
		}
		var r io.ReadCloser
		err := s.getIfPresent(ctx, f.Object, func() (err error) {
			r, err = s.Open(ctx, f.Object)
			return err
		})
		if errors.Is(err, errAbsent) {
			return nil, corruptionError{fmt.Errorf("file %s is missing (object %s)", name, f.Object)}
		}
		if err != nil {
			return nil, err
		}
		return struct {
			io.Reader
			io.Closer
		}{newVerifyingReader(r, name, f.Size, f.Sum), r}, nil
	}
	return nil, corruptionError{fmt.Errorf("file %s is not in the checkpoint's file list", name)}
}

// Name returns the name of s, which no other checkpoint in the bucket has.
func (s *Checkpoint) Name() string { return s.name }

// CopyTo creates a state directory at dir containing only this checkpoint and the metadata files in notes.
// It verifies every file.
// [IsCorrupt] reports whether an error means that the checkpoint is corrupt.
func (s *Checkpoint) CopyTo(ctx context.Context, fs vfs.FS, dir string, notes map[string][]byte) error {
	open := func(name string) (io.ReadCloser, error) { return s.openFile(ctx, name) }
	from := checkpoint.Transfer{Manifest: s.Manifest, SinksCommitted: s.SinksCommitted, SinksLost: s.fileList.Lost, Notes: notes, Open: open}
	err := from.CopyTo(fs, dir)
	if err != nil {
		return fmt.Errorf("%s: %s: %w", s.url, s.name, err)
	}
	return nil
}

// IsCorrupt reports whether err means that a checkpoint is corrupt or incomplete. Other checkpoints may still be
// intact.
func IsCorrupt(err error) bool {
	var corruption corruptionError
	return errors.As(err, &corruption)
}

// A ListedCheckpoint is a checkpoint in a bucket.
type ListedCheckpoint struct {
	Name       string
	Checkpoint uint64
	Savepoint  string
	Created    time.Time
	Finished   bool
	Bytes      int64
	Err        error // why the checkpoint is unusable, or nil
}

// List lists the checkpoints in a bucket, newest first.
func List(ctx context.Context, b objectstore.Bucket, url string) (all []ListedCheckpoint, err error) {
	p := bucketPrefix{b, url}
	defer func() {
		if err != nil {
			err = fmt.Errorf("%s: %w", url, err)
		}
	}()
	id, err := p.readSequenceID(ctx)
	if err == nil && id == "" {
		err = errors.New("no checkpoints found: the prefix is empty")
	}
	if err != nil {
		return nil, err
	}
	names, err := p.listCheckpointNames(ctx)
	if err != nil {
		return nil, err
	}
	sizes, err := p.objectSizes(ctx)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		l, err := p.readFileList(ctx, name)
		if err == nil {
			err = l.checkComplete(sizes)
		}
		if err != nil && !IsCorrupt(err) {
			return nil, err
		}
		entry := ListedCheckpoint{Name: strings.TrimPrefix(name, checkpointsPrefix), Err: err}
		if l != nil {
			entry.Checkpoint, entry.Savepoint, entry.Created, entry.Finished = l.Checkpoint, l.Savepoint, l.Created, l.Finished
			for _, f := range l.Files {
				entry.Bytes += f.Size
			}
		}
		all = append(all, entry)
	}
	return all, nil
}

// SequenceID returns the ID of the checkpoint sequence at url, or "" if there is none yet.
func SequenceID(ctx context.Context, b objectstore.Bucket, url string) (string, error) {
	id, err := bucketPrefix{b, url}.readSequenceID(ctx)
	if err != nil {
		return "", fmt.Errorf("%s: %w", url, err)
	}
	return id, nil
}

// Copy uploads a checkpoint to an empty prefix.
func Copy(ctx context.Context, b objectstore.Bucket, url string, k *checkpoint.PinnedCheckpoint, committed bool, o Options) error {
	s := NewUploader(b, url, o)
	err := s.checkUnused(ctx)
	if err == nil {
		err = s.claimForStateDirectory(ctx, &memoryNotes{})
	}
	if err != nil {
		return s.wrapError("copying the checkpoint", err)
	}
	_, err = s.Upload(ctx, k, committed)
	return err
}

// checkUnused returns an error if the prefix is in use, including by an unfinished copy that left no checkpoint.
func (p bucketPrefix) checkUnused(ctx context.Context) error {
	id, err := p.readSequenceID(ctx)
	if err != nil || id == "" {
		return err
	}
	names, err := p.listCheckpointNames(ctx)
	if err != nil {
		return err
	}
	if len(names) > 0 {
		return fmt.Errorf("the prefix already has checkpoints, such as %s; specify another prefix", names[0])
	}
	return errors.New("the prefix belongs to a pipeline or to an unfinished copy; specify another prefix, or delete its objects")
}

// memoryNotes is an in-memory [Notes] for use without a state directory.
type memoryNotes struct{ content []byte }

func (n *memoryNotes) Note(string) ([]byte, error)            { return n.content, nil }
func (n *memoryNotes) SetNote(_ string, content []byte) error { n.content = content; return nil }
