package remote

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/objectstore"
)

var (
	// ErrNotCheckpointStorage indicates that the prefix contains unrelated objects.
	ErrNotCheckpointStorage = errors.New("the prefix is not Millrace checkpoint storage")
	// ErrOtherStateDirectory indicates that the prefix holds the checkpoints of another state directory.
	ErrOtherStateDirectory = errors.New("the prefix holds the checkpoints of another state directory")
	// ErrFenced indicates that another process has taken over the prefix.
	ErrFenced = errors.New("another process has restored these checkpoints and now uploads to the prefix")
)

// IsPermanent reports whether err is permanent, so that retrying is pointless.
func IsPermanent(err error) bool {
	for _, permanent := range []error{ErrNotCheckpointStorage, ErrOtherStateDirectory, ErrFenced, checkpoint.ErrNewerVersion, objectstore.ErrUnknown} {
		if errors.Is(err, permanent) {
			return true
		}
	}
	return false
}

// IsLocalCheckpointLost reports whether err means that the local checkpoint is corrupt or deleted. That checkpoint
// cannot be uploaded, but other checkpoints can.
func IsLocalCheckpointLost(err error) bool {
	return errors.Is(err, checkpoint.ErrCorrupt) || errors.Is(err, checkpoint.ErrDeleted)
}

// NoteName is the name of this package's metadata file in a state directory.
const NoteName = "SHIPPING"

// Notes provides access to the metadata files of a state directory.
type Notes interface {
	Note(name string) ([]byte, error)
	SetNote(name string, content []byte) error
}

// A claimRecord records the remote prefix that a state directory uploads to, and the ownership claims created from that
// directory.
type claimRecord struct {
	ID     string   `json:"id"`     // ID of the checkpoint sequence under the prefix
	Tokens []string `json:"tokens"` // tokens of the claims made from this directory; the last claim may have failed
}

// Options configure an [Uploader].
type Options struct {
	Retain int    // number of checkpoints to keep, excluding savepoints; 0 means 2
	By     string // identifies this process in other processes' errors
	Now    func() time.Time
}

// An Uploader uploads checkpoints and owns the prefix until another process claims it. It is not safe for concurrent
// use.
type Uploader struct {
	bucketPrefix
	opts        Options
	sequenceID  string
	claimToken  string
	claimNumber uint64 // number of this uploader's ownership claim (fencing token); 0 if it has none
	// objectNamesByChecksum maps checksums to object names, for the files of the newest checkpoint and those uploaded since.
	objectNamesByChecksum map[string]string
	checksumsByTableID    map[uint64]string // checksums by table identity
	fencedErr             error
}

// NewUploader returns an Uploader for a bucket, which it does not close.
func NewUploader(b objectstore.Bucket, url string, o Options) *Uploader {
	if o.Retain <= 0 {
		o.Retain = 2
	}
	return &Uploader{bucketPrefix: bucketPrefix{b, url}, opts: o, claimToken: rand.Text(), checksumsByTableID: map[uint64]string{}}
}

// Claim makes a state directory the owner of the remote prefix, unless another state directory owns the prefix. The
// claim is recorded in notes, the directory's metadata files. Call Claim before the first Upload, and again after an
// error that is not [IsPermanent].
func (s *Uploader) Claim(ctx context.Context, notes Notes) error {
	return s.wrapError("claiming the prefix", s.claimForStateDirectory(ctx, notes))
}

func (s *Uploader) claimForStateDirectory(ctx context.Context, notes Notes) error {
	if s.fencedErr != nil {
		return s.fencedErr
	}
	if s.claimNumber > 0 {
		return nil
	}
	record, err := readClaimRecord(notes)
	if err != nil {
		return err
	}
	id, err := s.readSequenceID(ctx)
	if err != nil {
		return err
	}
	if id == "" {
		// Write the local record first, or a crash would leave an orphaned prefix.
		if record.ID == "" {
			record = claimRecord{ID: rand.Text()}
		}
		if err := record.write(notes, s.claimToken); err != nil {
			return err
		}
		if err := s.createWithChecksum(ctx, identityObjectName, sequenceIdentity{metadataFormatVersion, record.ID}); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
		if id, err = s.readSequenceID(ctx); err != nil {
			return err
		}
	}
	if id != record.ID {
		return fmt.Errorf("%w; restore them into an empty state directory, or specify another prefix", ErrOtherStateDirectory)
	}
	highest, holder, err := s.highestClaim(ctx)
	if err != nil {
		return err
	}
	if holder != nil && !slices.Contains(record.Tokens, holder.Token) {
		s.fencedErr = fencedError(holder)
		return s.fencedErr
	}
	if holder != nil {
		record.Tokens = []string{holder.Token}
	}
	if err := record.write(notes, s.claimToken); err != nil {
		return err
	}
	return s.acquireClaim(ctx, id, highest, holder)
}

// TakeOver claims ownership of the remote prefix for a new state directory, which will be restored from a checkpoint
// under that prefix. It returns the name and content of a metadata file that the directory must contain.
func (s *Uploader) TakeOver(ctx context.Context) (name string, content []byte, err error) {
	err = func() error {
		id, err := s.readSequenceID(ctx)
		if err != nil {
			return err
		}
		if id == "" {
			return errors.New("no remote checkpoint to restore")
		}
		highest, holder, err := s.highestClaim(ctx)
		if err != nil {
			return err
		}
		return s.acquireClaim(ctx, id, highest, holder)
	}()
	if err != nil {
		return "", nil, s.wrapError("taking over the prefix", err)
	}
	content, err = json.Marshal(claimRecord{s.sequenceID, []string{s.claimToken}})
	return NoteName, content, err
}

// acquireClaim makes this Uploader the owner of the prefix by creating a claim with the next number, unless it already
// holds the highest-numbered claim.
func (s *Uploader) acquireClaim(ctx context.Context, id string, highest uint64, holder *ownershipClaim) error {
	n := highest
	if holder == nil || holder.Token != s.claimToken {
		var err error
		if n, err = s.createClaim(ctx, highest); err != nil {
			return err
		}
	}
	objects, err := s.newestCheckpointObjects(ctx)
	if err != nil {
		return err
	}
	s.sequenceID, s.claimNumber, s.objectNamesByChecksum = id, n, objects
	return nil
}

func (s *Uploader) createClaim(ctx context.Context, highest uint64) (n uint64, err error) {
	names, err := s.listCheckpointNames(ctx)
	if err != nil {
		return 0, err
	}
	if len(names) > 0 { // a checkpoint's name has its claim number, even if that claim was deleted
		highest = max(highest, parseNumber(checkpointPattern.FindStringSubmatch(names[0])[1]))
	}
	n = highest + 1
	err = s.createWithChecksum(ctx, claimName(n), ownershipClaim{metadataFormatVersion, s.claimToken, s.opts.By, s.opts.Now()})
	if !errors.Is(err, fs.ErrExist) {
		return n, err
	}
	// The claim already exists, but it may be this process's own: if the response to a successful write was lost, the
	// SDK's retry fails in the same way.
	var existing ownershipClaim
	if err := s.readVerified(ctx, claimName(n), &existing); err != nil {
		return 0, fmt.Errorf("reading the existing ownership claim on the prefix: %w", err)
	}
	if existing.Token != s.claimToken {
		return 0, errors.New("another process claimed the prefix at the same time")
	}
	return n, nil
}

// newestCheckpointObjects returns the objects of the newest checkpoint.
func (s *Uploader) newestCheckpointObjects(ctx context.Context) (map[string]string, error) {
	names, err := s.listCheckpointNames(ctx)
	if err != nil {
		return nil, err
	}
	objects := map[string]string{}
	if len(names) == 0 {
		return objects, nil
	}
	l, err := s.readFileList(ctx, names[0])
	var corruption corruptionError
	if errors.As(err, &corruption) {
		return objects, nil // upload everything again
	}
	if err != nil {
		return nil, err
	}
	sizes, err := s.bucketPrefix.objectSizes(ctx)
	if err != nil {
		return nil, err
	}
	for _, f := range l.Files {
		if size, ok := sizes[f.Object]; ok && size == f.Size {
			objects[f.Sum] = f.Object
		}
	}
	return objects, nil
}

// Upload uploads a checkpoint. When Upload returns, other machines can restore the checkpoint. If committed is set, its
// sinks have committed. Files already uploaded are skipped, so a retry continues where the failed call stopped.
//
// Upload then deletes the checkpoints that are no longer retained. A failure there is returned as cleanupErr, and the
// next call retries it.
func (s *Uploader) Upload(ctx context.Context, k *checkpoint.PinnedCheckpoint, committed bool) (cleanupErr, err error) {
	cleanupErr, err = s.uploadCheckpoint(ctx, k, committed)
	return s.wrapError("removing old checkpoints", cleanupErr), s.wrapError(fmt.Sprintf("uploading checkpoint %d", k.Manifest.ID), err)
}

func (s *Uploader) uploadCheckpoint(ctx context.Context, k *checkpoint.PinnedCheckpoint, committed bool) (cleanupErr, err error) {
	if err := s.checkOwnership(ctx); err != nil {
		return nil, err
	}
	m := k.Manifest
	l := &fileList{
		Format: metadataFormatVersion, ID: s.sequenceID, Claim: s.claimNumber, Checkpoint: m.ID, Savepoint: m.Savepoint,
		Created: m.Created, Finished: m.Finished, Committed: committed, Lost: k.SinksLost,
	}
	sums := map[uint64]string{}
	for _, f := range k.Files {
		sum, err := s.fileChecksum(k, f)
		if err != nil {
			return nil, err
		}
		if s.objectNamesByChecksum[sum] == "" {
			if err := s.uploadFile(ctx, k, f, sum); err != nil {
				return nil, err
			}
		}
		if f.Identity > 0 {
			sums[f.Identity] = sum
		}
		l.Files = append(l.Files, listedFile{f.Name, f.Size, sum, s.objectNamesByChecksum[sum]})
	}
	if err := s.putWithChecksum(ctx, l.name(), l); err != nil {
		return nil, err
	}
	if err := s.checkOwnership(ctx); err != nil {
		return nil, err
	}
	s.checksumsByTableID = sums // drop the checksums of obsolete tables
	return s.deleteUnretained(ctx, l)
}

// fileChecksum returns a file's checksum. If it is not cached, it verifies and reads the file.
func (s *Uploader) fileChecksum(k *checkpoint.PinnedCheckpoint, f checkpoint.PinnedFile) (string, error) {
	if sum, ok := s.checksumsByTableID[f.Identity]; ok && f.Identity > 0 {
		return sum, nil
	}
	if err := k.Verify(f.Name); err != nil {
		return "", err
	}
	r, err := k.Open(f.Name)
	if err != nil {
		return "", err
	}
	h := sha256.New()
	_, err = io.Copy(h, r)
	if err = errors.Join(err, r.Close()); err != nil {
		return "", err
	}
	sum := hex.EncodeToString(h.Sum(nil))
	if f.Identity > 0 {
		s.checksumsByTableID[f.Identity] = sum
	}
	return sum, nil
}

func (s *Uploader) uploadFile(ctx context.Context, k *checkpoint.PinnedCheckpoint, f checkpoint.PinnedFile, sum string) error {
	r, err := k.Open(f.Name)
	if err != nil {
		return err
	}
	defer r.Close()
	name := objectName(s.claimNumber, sum)
	err = s.Put(ctx, name, newVerifyingReader(r, f.Name, f.Size, sum))
	switch {
	case IsCorrupt(err): // the file changed after its checksum was computed
		return fmt.Errorf("%w: %w", checkpoint.ErrCorrupt, err)
	case err != nil:
		return fmt.Errorf("file %s: %w", f.Name, err)
	}
	s.objectNamesByChecksum[sum] = name
	return nil
}

// checkOwnership returns an error unless this Uploader still owns the prefix, that is, holds its highest-numbered
// claim.
func (s *Uploader) checkOwnership(ctx context.Context) error {
	if s.fencedErr != nil {
		return s.fencedErr
	}
	if s.claimNumber == 0 {
		return errors.New("the prefix has not been claimed")
	}
	highest, holder, err := s.highestClaim(ctx)
	switch {
	case err != nil:
		return err
	case holder != nil && highest >= s.claimNumber && holder.Token != s.claimToken:
		s.fencedErr = fencedError(holder)
		return s.fencedErr
	case holder == nil || highest < s.claimNumber:
		s.claimNumber = 0
		return errors.New("the claim on the prefix was deleted externally; claiming it again")
	}
	return nil
}

func fencedError(c *ownershipClaim) error {
	return fmt.Errorf("%w: %s, since %s; stop either that process or this one. To continue on this machine, restore into an empty state directory, or use another prefix",
		ErrFenced, c.By, c.At.UTC().Format(time.RFC3339))
}

// HoldsClaim reports whether Upload may be called.
func (s *Uploader) HoldsClaim() bool { return s.claimNumber > 0 && s.fencedErr == nil }

func (s *Uploader) wrapError(operation string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %s: %w", s.url, operation, err)
}

func readClaimRecord(notes Notes) (n claimRecord, err error) {
	b, err := notes.Note(NoteName)
	if err != nil || b == nil {
		return n, err
	}
	if err := json.Unmarshal(b, &n); err != nil {
		return n, fmt.Errorf("the file %s in the state directory is corrupt: %w", NoteName, err)
	}
	return n, nil
}

// write stores the record in the state directory, with token added to its claims.
func (n claimRecord) write(notes Notes, token string) error {
	if !slices.Contains(n.Tokens, token) {
		n.Tokens = append(slices.Clip(n.Tokens), token)
	}
	b, err := json.Marshal(n)
	if err != nil {
		return err
	}
	return notes.SetNote(NoteName, b)
}

// A verifyingReader returns an error unless its content has the expected size and checksum.
type verifyingReader struct {
	io.Reader
	hash               hash.Hash
	name, wantChecksum string
	remainingBytes     int64
}

func newVerifyingReader(r io.Reader, name string, size int64, sum string) io.Reader {
	return &verifyingReader{r, sha256.New(), name, sum, size}
}

func (r *verifyingReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	r.hash.Write(p[:n])
	r.remainingBytes -= int64(n)
	if r.remainingBytes < 0 || err == io.EOF && (r.remainingBytes > 0 || hex.EncodeToString(r.hash.Sum(nil)) != r.wantChecksum) {
		return n, corruptionError{fmt.Errorf("file %s is corrupt: checksum mismatch", r.name)}
	}
	return n, err
}

func sortNewestFirst(names []string) {
	slices.SortFunc(names, func(a, b string) int { return -strings.Compare(a, b) })
}
