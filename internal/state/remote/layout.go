package remote

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/objectstore"
)

const (
	identityObjectName = "MILLRACE"
	claimsPrefix       = "claims/"
	objectsPrefix      = "objects/"
	checkpointsPrefix  = "checkpoints/"

	// metadataFormatVersion is the version of all metadata objects that this package writes.
	metadataFormatVersion = 1
)

// A sequenceIdentity holds the ID of the checkpoint sequence that a prefix belongs to.
type sequenceIdentity struct {
	Format int    `json:"format"`
	ID     string `json:"id"`
}

// An ownershipClaim identifies the process that uploads to a prefix. Its token is also stored in the state directory.
type ownershipClaim struct {
	Format int       `json:"format"`
	Token  string    `json:"token"`
	By     string    `json:"by"`
	At     time.Time `json:"at"`
}

// A fileList is the content of an object under checkpoints/: the list of a checkpoint's files.
type fileList struct {
	Format     int       `json:"format"`
	ID         string    `json:"id"` // ID of the checkpoint sequence under the prefix
	Claim      uint64    `json:"claim"`
	Checkpoint uint64    `json:"checkpoint"`
	Savepoint  string    `json:"savepoint,omitempty"`
	Created    time.Time `json:"created"`
	Finished   bool      `json:"finished,omitempty"`
	// Committed is set if the sinks had committed the checkpoint's output.
	Committed bool `json:"committed,omitempty"`
	// Lost names the sinks whose prepared output went missing before the commit.
	Lost  []string     `json:"lost,omitempty"`
	Files []listedFile `json:"files"`
}

// A listedFile is a checkpoint file and the object that stores it.
type listedFile struct {
	Name   string `json:"name"`
	Size   int64  `json:"size"`
	Sum    string `json:"sha256"`
	Object string `json:"object"`
}

func (l *fileList) name() string {
	name := fmt.Sprintf("%s%012d-%012d", checkpointsPrefix, l.Claim, l.Checkpoint)
	if l.Savepoint != "" {
		name += "-" + l.Savepoint
	}
	return name
}

var (
	claimPattern      = regexp.MustCompile(`^claims/(\d{12})$`)
	objectPattern     = regexp.MustCompile(`^objects/(\d{12})/[0-9a-f]{64}$`)
	checkpointPattern = regexp.MustCompile(`^checkpoints/(\d{12})-(\d{12})(?:-([A-Za-z0-9][A-Za-z0-9._-]{0,99}))?$`)
)

func claimName(n uint64) string { return fmt.Sprintf("%s%012d", claimsPrefix, n) }

func objectName(claim uint64, sum string) string {
	return fmt.Sprintf("%s%012d/%s", objectsPrefix, claim, sum)
}

// parseNumber parses up to twelve digits.
func parseNumber(digits string) uint64 {
	n, _ := strconv.ParseUint(digits, 10, 64)
	return n
}

// encodeWithChecksum encodes v as JSON followed by a checksum line.
func encodeWithChecksum(v any) ([]byte, error) {
	b, err := json.MarshalIndent(v, "", " ")
	if err != nil {
		return nil, err
	}
	b = append(b, '\n')
	return append(b, checksumOf(b)+"\n"...), nil
}

// A corruptionError is a permanent fault of an object, as opposed to a transient I/O error.
type corruptionError struct{ error }

func (e corruptionError) Unwrap() error { return e.error }

// decodeWithChecksum verifies and decodes the output of encodeWithChecksum.
func decodeWithChecksum(name string, b []byte, v any) error {
	const sumLen = 2*sha256.Size + 1
	if len(b) < sumLen || checksumOf(b[:len(b)-sumLen])+"\n" != string(b[len(b)-sumLen:]) {
		return corruptionError{fmt.Errorf("%s is corrupt: checksum mismatch", name)}
	}
	var head struct{ Format int }
	if err := json.Unmarshal(b[:len(b)-sumLen], &head); err != nil {
		return corruptionError{fmt.Errorf("%s is corrupt: %w", name, err)}
	}
	if head.Format > metadataFormatVersion {
		return fmt.Errorf("%w: %s has format %d, but this version reads formats up to %d; run the newer version", checkpoint.ErrNewerVersion, name, head.Format, metadataFormatVersion)
	}
	if err := json.Unmarshal(b[:len(b)-sumLen], v); err != nil {
		return corruptionError{fmt.Errorf("%s is corrupt: %w", name, err)}
	}
	return nil
}

func checksumOf(b []byte) string {
	s := sha256.Sum256(b)
	return hex.EncodeToString(s[:])
}

// A bucketPrefix is the part of a bucket that holds one job's checkpoints.
type bucketPrefix struct {
	objectstore.Bucket
	url string // for messages
}

// read reads a whole object. If there is none, the error is errAbsent.
func (p bucketPrefix) read(ctx context.Context, name string) (b []byte, err error) {
	err = p.getIfPresent(ctx, name, func() error {
		r, err := p.Open(ctx, name)
		if err != nil {
			return err
		}
		b, err = io.ReadAll(r)
		return errors.Join(err, r.Close())
	})
	return b, err
}

func (p bucketPrefix) readVerified(ctx context.Context, name string, v any) error {
	b, err := p.read(ctx, name)
	if err != nil {
		return err
	}
	return decodeWithChecksum(name, b, v)
}

func (p bucketPrefix) putWithChecksum(ctx context.Context, name string, v any) error {
	b, err := encodeWithChecksum(v)
	if err != nil {
		return err
	}
	return p.Put(ctx, name, bytes.NewReader(b))
}

func (p bucketPrefix) createWithChecksum(ctx context.Context, name string, v any) error {
	b, err := encodeWithChecksum(v)
	if err != nil {
		return err
	}
	return p.Create(ctx, name, b)
}

// maxIdentityAttempts is the number of attempts that readSequenceID makes if another process creates the object concurrently.
const maxIdentityAttempts = 3

// readSequenceID returns the ID of the prefix, or "" if it is unclaimed. It rejects a prefix that contains unrelated
// objects.
func (p bucketPrefix) readSequenceID(ctx context.Context) (string, error) {
	for range maxIdentityAttempts {
		var id sequenceIdentity
		err := p.readVerified(ctx, identityObjectName, &id)
		var corruption corruptionError
		switch {
		case err == nil && id.ID == "":
			return "", fmt.Errorf("%w: %s contains no ID", ErrNotCheckpointStorage, identityObjectName)
		case err == nil:
			return id.ID, nil
		case errors.As(err, &corruption):
			return "", fmt.Errorf("%w: %w, or the object belongs to another program", ErrNotCheckpointStorage, err)
		case !errors.Is(err, errAbsent):
			return "", err
		}
		first, err := p.firstObjectName(ctx)
		switch {
		case err != nil || first == "":
			return "", err
		case first != identityObjectName:
			return "", fmt.Errorf("%w: it contains other objects, such as %s; specify another prefix", ErrNotCheckpointStorage, first)
		}
	}
	return "", fmt.Errorf("%s keeps appearing and disappearing; another process is deleting objects under the prefix", identityObjectName)
}

func (p bucketPrefix) firstObjectName(ctx context.Context) (string, error) {
	for o, err := range p.List(ctx, "") {
		return o.Name, err
	}
	return "", nil
}

// highestClaim returns the current owner's claim, or nil if there is none.
func (p bucketPrefix) highestClaim(ctx context.Context) (n uint64, c *ownershipClaim, err error) {
	for o, err := range p.List(ctx, claimsPrefix) {
		if err != nil {
			return 0, nil, err
		}
		if m := claimPattern.FindStringSubmatch(o.Name); m != nil {
			n = max(n, parseNumber(m[1]))
		}
	}
	if n == 0 {
		return 0, nil, nil
	}
	c = new(ownershipClaim)
	err = p.readVerified(ctx, claimName(n), c)
	var corruption corruptionError
	if errors.As(err, &corruption) {
		return n, &ownershipClaim{By: "an unknown process"}, nil
	}
	return n, c, err
}

// listCheckpointNames returns the names of the checkpoints, newest first.
func (p bucketPrefix) listCheckpointNames(ctx context.Context) (names []string, err error) {
	for o, err := range p.List(ctx, checkpointsPrefix) {
		if err != nil {
			return nil, err
		}
		if checkpointPattern.MatchString(o.Name) {
			names = append(names, o.Name)
		}
	}
	sortNewestFirst(names)
	return names, nil
}

// readFileList reads the list of a checkpoint's files.
func (p bucketPrefix) readFileList(ctx context.Context, name string) (*fileList, error) {
	var l fileList
	err := p.readVerified(ctx, name, &l)
	switch {
	case errors.Is(err, errAbsent):
		return nil, corruptionError{fmt.Errorf("%s is missing", name)}
	case err != nil:
		return nil, err
	case l.name() != name:
		return nil, corruptionError{fmt.Errorf("%s contains the file list of %s", name, l.name())}
	}
	for _, f := range l.Files {
		if !objectPattern.MatchString(f.Object) || !strings.HasSuffix(f.Object, "/"+f.Sum) {
			return nil, corruptionError{fmt.Errorf("%s maps the file %s to the invalid object %s", name, f.Name, f.Object)}
		}
	}
	return &l, nil
}

// objectSizes returns the sizes of all uploaded files, by object name.
func (p bucketPrefix) objectSizes(ctx context.Context) (map[string]int64, error) {
	sizes := map[string]int64{}
	for o, err := range p.List(ctx, objectsPrefix) {
		if err != nil {
			return nil, err
		}
		if objectPattern.MatchString(o.Name) {
			sizes[o.Name] = o.Size
		}
	}
	return sizes, nil
}

// checkComplete returns an error if a file of l is missing from sizes or has a different size.
func (l *fileList) checkComplete(sizes map[string]int64) error {
	for _, f := range l.Files {
		size, ok := sizes[f.Object]
		switch {
		case !ok:
			return corruptionError{fmt.Errorf("file %s is missing (object %s)", f.Name, f.Object)}
		case size != f.Size:
			return corruptionError{fmt.Errorf("file %s has %d bytes instead of %d (object %s)", f.Name, size, f.Size, f.Object)}
		}
	}
	return nil
}
