package filesource

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/util/timestats"
	"github.com/millrace/millrace/internal/util/usermetric"
	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/internal/buckets"
	"github.com/millrace/millrace/io/internal/stored"
	"github.com/millrace/millrace/io/internal/wording"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// Options configure how files are listed, split and read.
type Options struct {
	Compression   compression.Format
	AllowNoFiles  bool
	MaxLineBytes  int   // 0 means DefaultMaxLineBytes
	MinSplitBytes int64 // 0 means DefaultMinSplitBytes
	// Unsplittable prevents files from being split.
	Unsplittable bool
	Text         Text
	// Follow, if set, makes the source unbounded (follow.go).
	Follow *files.Follow
	// OnlyComplete is set if the format cannot be read incrementally. A followed file is then read only once it has
	// been unchanged for Follow.Settle.
	OnlyComplete bool
	// SelfDelimited is set if the decoder can tell whether a record without a line ending is complete. If
	// [Input.MayGrow] is true, it returns [ErrIncompleteRecord] for one that is not.
	SelfDelimited bool
	// Rows is set for formats that are not line-based: the decoder reads the file directly and counts rows
	// (rows.go).
	Rows bool
}

const (
	DefaultMaxLineBytes  = 16 << 20
	DefaultMinSplitBytes = 1 << 20
	// minSearchedRemoteSplitBytes limits the cost of Files.FindBoundary, which may download as much as the longest record.
	minSearchedRemoteSplitBytes = 8 * DefaultMaxLineBytes
	// splitBytesFloor keeps the byte order mark and the first content byte in the first split.
	splitBytesFloor = 16
)

// A Source emits the elements decoded from files. Its fields are immutable.
type Source[T any] struct {
	facade
	// decoders returns the decoders of a split. The constructor derives one from the other.
	decoders  func(context.Context, *Input) (Decoder[T], BatchDecoder[T], error)
	eventTime func(T) model.Timestamp // for followed and named files; see WithEventTimes
}

// New returns a file source that calls decoder for each split it opens.
//
//go:noinline
func New[T any](files *Files, decoder func(context.Context, *Input) (Decoder[T], error)) *Source[T] {
	return &Source[T]{facade: facade{files}, decoders: func(ctx context.Context, in *Input) (Decoder[T], BatchDecoder[T], error) {
		d, err := decoder(ctx, in)
		return d, batchDecoderOf(in, d), err
	}}
}

// NewBatched is [New] for a format that decodes several elements at once.
//
//go:noinline
func NewBatched[T any](files *Files, decoder func(context.Context, *Input) (BatchDecoder[T], error)) *Source[T] {
	return &Source[T]{facade: facade{files}, decoders: func(ctx context.Context, in *Input) (Decoder[T], BatchDecoder[T], error) {
		d, err := decoder(ctx, in)
		return decoderOf(d), d, err
	}}
}

// Convert returns a source of the same files, whose decoder for each split wraps that of src.
func Convert[T, U any](src *Source[T], wrap func(context.Context, BatchDecoder[T]) BatchDecoder[U]) *Source[U] {
	return NewBatched(src.Files, func(ctx context.Context, in *Input) (BatchDecoder[U], error) {
		_, fill, err := src.decoders(ctx, in)
		if err != nil {
			return nil, err
		}
		return wrap(ctx, fill), nil
	})
}

// Files is the non-generic part of a source, so it is compiled only once.
type Files struct {
	// Name prefixes error messages, for example "textio".
	Name    string
	Pattern string
	Options Options
	// Format describes the element format; "" means lines.
	Format string
	// Check, if set, validates all files before any is read.
	Check func(context.Context, []File) error
	// ChecksStdin is set if Check needs only the first lines of a file, so that it also applies to standard input.
	ChecksStdin bool
	// AnyUnsplittable, if set, is called after Check and reports whether any file is unsplittable (see
	// Input.Unsplittable). If so, Splits returns one split per file, and the files that are splittable can still be split
	// dynamically.
	AnyUnsplittable func() bool
	// FindBoundary, if set, chooses where splits start. Otherwise every line must start a record.
	FindBoundary BoundaryFinder
	// DatesByFile, if set, infers the missing year of an event time from the followed file's modification time. Check is
	// not called for followed files.
	DatesByFile bool
	// ZeroTimeIsMissing, if set, makes the zero time.Time mean that an element has no event time.
	ZeroTimeIsMissing bool
	// DelayOption, if set, is the connector's name for the out-of-orderness.
	DelayOption string
	// MayRead, if set, delays the readers of bounded files while it reports false.
	MayRead func() bool
	// Err is the connector's own option validation error, or nil.
	Err error

	hasEventTimes   bool // see WithEventTimes
	timeFunc        any  // Source.eventTime, or nil
	outOfOrderness  time.Duration
	stats           timestats.Source // for followed files
	storeOnce       sync.Once
	cachedStore     store
	suspended       atomic.Pointer[usermetric.Metric] // nil unless a pipeline follows the files
	counts          lineCounts
	hasLoggedGrowth atomic.Bool
	listed          atomic.Pointer[listingSummary] // nil before Splits
}

func (s *Files) Validate() error {
	var errs []error
	if s.Err != nil {
		errs = append(errs, s.Err)
	}
	if s.Pattern == "" {
		errs = append(errs, errors.New("the input file pattern is empty"))
	}
	if u, ok := buckets.Parse(s.Pattern); ok {
		errs = append(errs, u.Check())
	}
	if !s.Options.Compression.Valid() {
		errs = append(errs, fmt.Errorf("Compression is %v; use a constant from package compression, such as compression.Gzip", s.Options.Compression))
	}
	errs = append(errs, s.Options.Text.validate())
	if s.Options.MaxLineBytes < 0 || s.Options.MinSplitBytes < 0 {
		errs = append(errs, errors.New("a byte limit is negative; use a positive value, or 0 for the default"))
	}
	errs = append(errs, validateFollow(s.Options.Follow), s.validateStdin())
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("%s%w", s.language().Pick(s.Name+": ", ""), err)
	}
	return nil
}

func (s *Files) language() wording.Language { return s.Options.Text.Language }

func (s *Files) String() string { return s.pattern() }

// Describe implements [source.Described].
func (s *Files) Describe() string {
	if s.readsStdin() {
		return stdinDescription()
	}
	text := s.Options.Text.appendDescription(describeInput(s.Pattern, s.Options.Compression, s.Format))
	if s.Options.Follow != nil && text != "" {
		text += followedSuffix
	}
	return text
}

// followedSuffix ends the description of a source that follows its files.
const followedSuffix = ", followed"

// Continues reports whether the source follows the same files as the checkpointed source, differing only in read options.
// The argument is the checkpointed source's description. An error explains why the source cannot resume. The upgrade
// compatibility check calls this method.
func (s *Files) Continues(previous string) (bool, error) {
	switch {
	case s.readsStdin():
		return false, errStdinConsumed
	case strings.HasSuffix(previous, followedSuffix) == s.Bounded():
		return false, errors.New("Follow was switched on or off; switch it back, or use a new state directory")
	case s.Bounded():
		return false, nil
	case !strings.HasPrefix(previous, describeInput(s.Pattern, compression.Auto, "")+", "):
		return false, errors.New("followed files cannot move to another directory or pattern; use the checkpoint's pattern, or a new state directory")
	}
	return true, nil
}

// Finds reports whether the source's pattern matches the given file through a wildcard. The Write transform calls it
// with its sink's output paths, to detect a job that would read its own output. A pattern that names the file literally
// does not count, because the user may intend to replace that file.
func (s *Files) Finds(file string) bool {
	if u, ok := buckets.Parse(file); ok || s.store().isRemote() {
		return ok && unescape(s.pattern()) != u.String() && matchesPattern(s.pattern(), u.String())
	}
	pattern, path := filepath.Clean(s.Pattern), filepath.Clean(file)
	if filepath.IsAbs(pattern) != filepath.IsAbs(path) {
		workDir, err := os.Getwd()
		if err == nil && filepath.IsAbs(path) {
			path, err = filepath.Rel(workDir, path)
		} else {
			path = filepath.Join(workDir, path)
		}
		if err != nil {
			return false
		}
	}
	return unescape(pattern) != path && matchesPattern(pattern, path)
}

// Moves implements [source.Movable]. It reports whether the source can resume after its files are relocated.
func (s *Files) Moves() bool { return s.Bounded() && !s.readsStdin() }

// Moved implements [source.Movable]. It maps a checkpointed split to the current location of its file.
func (s *Files) Moved(split source.Split) (source.Split, error) {
	split, err := relocateSplit(s.store(), s.pattern(), split)
	if err != nil {
		err = fmt.Errorf("%s: %w", s.Name, err)
	}
	return split, err
}

// External implements [source.External].
func (s *Files) External() {}

func (s *Files) Bounded() bool { return s.Options.Follow == nil }

// Repeats reports whether a split may be opened by several readers at once. Package source uses this to sample event
// times.
func (s *Files) Repeats() bool { return s.Bounded() && !s.readsStdin() }

func (s *Files) Splits(ctx context.Context, hint int) ([]source.Split, error) {
	if err := s.Validate(); err != nil {
		return nil, err
	}
	if !s.Bounded() {
		return []source.Split{{ID: followedSplitID, Position: stored.Encode(newLedger())}}, nil
	}
	if s.readsStdin() {
		return []source.Split{stdinSplit()}, nil
	}
	files, err := s.listFiles(ctx)
	if err == nil && s.Check != nil {
		err = s.Check(ctx, files)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.Name, err)
	}
	if s.AnyUnsplittable != nil && s.AnyUnsplittable() {
		hint = 1
	}
	var total int64
	for _, f := range files {
		total += f.Size
	}
	splitBytes := s.targetSplitBytes(total, hint)
	var splits []source.Split
	for _, f := range files {
		splits = append(splits, s.splitFile(ctx, f, splitBytes)...)
	}
	return splits, nil
}

// These limits apply to files that are ordered by event time. All windows between the earliest and the latest split in
// progress stay open, so without a limit on the split size, memory use would grow with the input. The number of splits
// is limited too, because each split has a fixed cost.
const maxOrderedSplitBytes, maxOrderedSplits = 32 << 20, 1024

// targetSplitBytes returns the split size for files of the given total size.
func (s *Files) targetSplitBytes(total int64, hint int) int64 {
	size := total / int64(max(hint, 1))
	if s.outOfOrderness > 0 {
		if s.Options.Rows { // finding the first event time of a split decodes whole pages, which are decoded again later
			size = total / int64(max(hint/4, 1))
		}
		size = min(size, max(maxOrderedSplitBytes, total/maxOrderedSplits))
	}
	return max(size, s.minSplitBytes())
}

func (s *Files) listFiles(ctx context.Context) ([]File, error) {
	found, err := s.store().list(ctx, s.pattern(), false)
	if err != nil {
		return nil, err
	}
	if len(found) == 0 && !s.Options.AllowNoFiles {
		if _, err := os.Lstat(s.Pattern); err == nil {
			advice := "escape its special characters with a backslash"
			if !backslashEscapes {
				advice = "escape a literal [ as [[]"
			}
			return nil, fmt.Errorf("no file matches %q, but a file has this literal name; %s", s.Pattern, advice)
		}
		return nil, fmt.Errorf("no file matches %q; correct the pattern, or set %s if this is expected", s.pattern(), s.language().Pick("AllowNoFiles", "allow_no_files"))
	}
	s.listed.Store(summarizeListing(found))
	return s.readFileIdentities(ctx, found)
}

// splitFile divides f into splits of roughly equal size. splitBytes is the minimum size of a split.
func (s *Files) splitFile(ctx context.Context, f File, splitBytes int64) []source.Split {
	if f.Size == 0 {
		return nil
	}
	offsets := s.splitOffsets(ctx, f, splitBytes)
	n := len(offsets) - 1
	splits := make([]source.Split, n)
	for i := range n {
		from, to := offsets[i], offsets[i+1]
		p := f.rangePosition(from, to)
		splits[i] = source.Split{ID: f.Path, Position: p.encode(), Size: to - from}
		if n > 1 {
			splits[i].ID = rangeID(p.Path, from, to)
		}
	}
	return splits
}

// rangeID returns the ID of a partial-file split. It is unique because no two splits of a file, initial or dynamic,
// start at the same offset.
func rangeID(path stored.Path, from, to int64) string {
	return fmt.Sprintf("%s[%d:%d]", path, from, to)
}

func (s *Files) minSplitBytes() int64 {
	switch {
	case s.Options.MinSplitBytes != 0:
		return max(s.Options.MinSplitBytes, splitBytesFloor)
	case s.FindBoundary != nil && s.store().isRemote():
		return minSearchedRemoteSplitBytes
	}
	return DefaultMinSplitBytes
}

func (s *Files) maxLineBytes() int {
	if s.Options.MaxLineBytes == 0 {
		return DefaultMaxLineBytes
	}
	return s.Options.MaxLineBytes
}

// Open implements [source.Source].
//
//go:noinline
func (s *Source[T]) Open(ctx context.Context, split source.Split) (source.Reader[T], error) {
	switch s.Files.inputKind(ctx) {
	case followedInput:
		return openFollowReader(ctx, s, split)
	case standardInput:
		return openStdinReader(ctx, s, split)
	}
	r := new(reader[T])
	err := s.Files.open(ctx, &split, &r.splitReaderCore)
	if err != nil {
		return nil, err
	}
	if r.decode, r.decodeBatch, err = s.decoders(ctx, r.in); err != nil {
		return nil, s.Files.closeAndWrapError(r.in, err)
	}
	return r, nil
}

// An inputKind selects the reader of a split.
type inputKind int

const (
	boundedInput inputKind = iota
	followedInput
	standardInput
)

//go:noinline
func (s *Files) inputKind(ctx context.Context) inputKind {
	switch {
	case scripted.FileOf(ctx) != nil: // a test's file is read once
	case !s.Bounded():
		return followedInput
	case s.readsStdin():
		return standardInput
	}
	return boundedInput
}

// open opens a split and initializes the reader o for it.
func (s *Files) open(ctx context.Context, split *source.Split, o *splitReaderCore) error {
	if err := s.Validate(); err != nil {
		return err
	}
	p, err := s.startOf(ctx, split)
	if err != nil {
		return fmt.Errorf("%s: %w", s.Name, err)
	}
	in, err := s.openInputAt(ctx, p)
	if err != nil {
		return fmt.Errorf("%s: %w", s.Name, err)
	}
	in.lineCounts = &s.counts
	*o = splitReaderCore{files: s, id: split.ID, in: in}
	return nil
}

// closeAndWrapError closes an input whose decoder could not be created, and wraps err.
//
//go:noinline
func (s *Files) closeAndWrapError(in *Input, err error) error {
	in.Close()
	return fmt.Errorf("%s: %w", s.Name, err)
}
