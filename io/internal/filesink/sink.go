package filesink

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/io/internal/buckets"
	"github.com/millrace/millrace/io/internal/stored"
	"github.com/millrace/millrace/io/internal/wording"
	"github.com/millrace/millrace/model/sink"
)

// Options configure the output files.
type Options struct {
	Suffix      string
	Shards      int
	Compression compression.Format
	Overwrite   bool
	// MaxFileBytes is the size at which the sink rolls to a new file; 0 means no limit.
	MaxFileBytes int64
	// MaxOpenFiles limits the open files of a keyed writer; 0 means defaultOpenFiles.
	MaxOpenFiles int
}

// An Encoder appends the encoding of an element to dst.
type Encoder[T any] func(dst []byte, v *T) ([]byte, error)

// A Sink writes encoded elements to files. Its fields are immutable.
type Sink[T any] struct {
	facade
	encoder func() Encoder[T]
	keys    []func(T) string // the key function of each directory level; nil for time levels
}

// New returns a file sink. The sink calls the given function once per shard to create an [Encoder].
func New[T any](files *Files, encoder func() Encoder[T]) *Sink[T] {
	return &Sink[T]{facade: facade{files}, encoder: encoder}
}

// Files is the non-generic part of a sink, so it is compiled only once.
type Files struct {
	// Name prefixes error messages, for example "textio".
	Name    string
	Path    string
	Options Options
	// Format describes the element format; "" means lines.
	Format string
	// FieldTag is the key of the struct tag, such as "json", if the format has the exported fields of a row.
	FieldTag string
	// Header is written at the start of each file.
	Header []byte
	// HasOtherColumns, if not nil, reports whether the start of a file without column names has another number of columns.
	HasOtherColumns func(start []byte) bool
	// Begin, if not nil, starts each file and returns the Body that writes it; Header must then be nil. It is called
	// concurrently.
	Begin func(file io.Writer) (Body, error)
	// Inserted and Deleted are the row prefixes in changelog output. If they are empty, the sink is append-only.
	Inserted, Deleted string
	// Language selects the names of options in errors.
	Language wording.Language
	// Err is the connector's own option validation error, or nil.
	Err error

	levels  []directoryLevel // see [Sink.By]
	marking marking
	// windowZone is the default zone for time-based directory names; nil means UTC. Describe omits it, so that jobs can
	// still resume from checkpoints taken before this field existed.
	windowZone *time.Location
	parts      partNumberTracker

	fileWithOtherColumns atomic.Pointer[string] // see checkColumns
	// The destination is created once, so that a bucket reuses its connections.
	destOnce sync.Once
	dest     destination
	base     string
}

// destinationAndBase returns the destination and the base name of the files.
func (s *Files) destinationAndBase() (at destination, base string) {
	s.destOnce.Do(func() {
		if u, ok := buckets.Parse(s.Path); ok {
			s.dest, s.base = newBucketDestination(u)
			return
		}
		keepsCase := slices.ContainsFunc(s.levels, func(l directoryLevel) bool { return l.byKey && l.keepCase })
		s.dest, s.base = localDir{filepath.Dir(s.Path), keepsCase}, filepath.Base(s.Path)
	})
	return s.dest, s.base
}

// changePrefix returns the row prefix for an insertion or a deletion.
func (s *Files) changePrefix(deleted bool) string {
	if deleted {
		return s.Deleted
	}
	return s.Inserted
}

func (s *Files) Validate() error {
	o := s.Options
	var errs []error
	if s.Err != nil {
		errs = append(errs, s.Err)
	}
	path, name := s.Path, s.Path
	if u, ok := buckets.Parse(s.Path); ok {
		path, name, errs = u.String(), u.Name, append(errs, s.checkURL(u))
	}
	if base := filepath.Base(name); name == "" || !isPlainName(base) || os.IsPathSeparator(name[len(name)-1]) {
		errs = append(errs, fmt.Errorf("the path %q has no file name at its end; add one, as in out/words", path))
	} else if strings.HasPrefix(base, ".") {
		errs = append(errs, fmt.Errorf("the file name in the path %q begins with a dot, which is reserved for temporary files; choose another", path))
	}
	if strings.ContainsAny(o.Suffix, "/\x00"+string(os.PathSeparator)) {
		errs = append(errs, fmt.Errorf("the suffix %q cannot be part of a file name", o.Suffix))
	}
	if o.Shards < 0 || o.Shards > maxShards {
		errs = append(errs, fmt.Errorf("%s is %d; it must be from 1 to %d, or 0 to leave the number to the runner", s.Language.Pick("Shards", "shards"), o.Shards, maxShards))
	}
	if o.MaxFileBytes < 0 {
		errs = append(errs, fmt.Errorf("%s is %d; it must be positive, or 0 for files of any size", s.Language.Pick("MaxFileBytes", "max_file_bytes"), o.MaxFileBytes))
	}
	if o.MaxOpenFiles < 0 {
		errs = append(errs, fmt.Errorf("MaxOpenFiles is %d; it must be positive, or 0 for %d", o.MaxOpenFiles, defaultOpenFiles))
	}
	if !o.Compression.Valid() {
		errs = append(errs, fmt.Errorf("Compression is %v; use a constant from package compression, such as compression.Gzip", o.Compression))
	}
	if name := compression.ForeignName(s.String()); name != "" && o.Compression == compression.Auto {
		errs = append(errs, fmt.Errorf("the name %s implies the %s format, which cannot be written; use .gz or .zst%s", s, name, s.Language.Pick(", or set Compression", "")))
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("%s: %w", s.Name, err)
	}
	return nil
}

const maxShards = 99_999

func (s *Files) String() string {
	if u, ok := buckets.Parse(s.Path); ok {
		return u.String() + s.Options.Suffix
	}
	return s.Path + s.Options.Suffix
}

// Target implements [sink.Exclusive]. It returns the output path, computed without accessing the disk.
func (s *Files) Target() string {
	if s.Path == "" {
		return ""
	}
	path, endpoint := s.absolutePath()
	return path + s.Options.Suffix + endpoint
}

// absolutePath returns the output path in a form that does not depend on the working directory. For a bucket, the
// second result holds the options that identify its endpoint; for a local path it is "".
func (s *Files) absolutePath() (path, endpoint string) {
	if u, ok := buckets.Parse(s.Path); ok {
		return u.String(), u.EndpointOptions()
	}
	if path, err := filepath.Abs(s.Path); err == nil {
		return path, ""
	}
	return filepath.Clean(s.Path), ""
}

// Replaces returns sample names of the sink's output files, which a rerun of the job would overwrite. The Write
// transform uses them to detect a source that would read the job's own output. Without Overwrite it returns nil,
// because a rerun then rejects existing output.
func (s *Files) Replaces() []string {
	if !s.Options.Overwrite {
		return nil
	}
	n, shards, in := s.newFileNaming(), max(s.Options.Shards, 1), ""
	for _, label := range n.levelPrefixes {
		in += label + "0/"
	}
	return []string{n.path(in + n.finalName(0, shards, 0, 0)), n.path(in + n.finalName(0, shards, 1, 0))}
}

// Describe implements [sink.Described]. It returns the location and format of the files.
func (s *Files) Describe() string {
	if s.Path == "" {
		return ""
	}
	path, endpoint := s.absolutePath()
	switch s.Options.Shards {
	case 0:
		path += "-*" + s.Options.Suffix
	case 1:
		path += s.Options.Suffix
	default:
		path += fmt.Sprintf("-*-of-%05d%s", s.Options.Shards, s.Options.Suffix)
	}
	path += endpoint
	if c := s.compression(); c != compression.None {
		path += ", " + c.String()
	}
	if s.Format != "" {
		path += ", " + s.Format
	}
	if len(s.levels) > 0 {
		path += ", in folders "
	}
	for _, l := range s.levels {
		path += l.String() + "/"
	}
	return path
}

// Shards implements [sink.Sharded]. It returns the configured number of shards.
func (s *Files) Shards() int { return s.Options.Shards }

// Changelog implements [sink.Changing]. It returns the changelog mode that the sink accepts.
func (s *Files) Changelog() (takes sink.Changelog, option string) {
	if s.Inserted != "" {
		return sink.Retractions, ""
	}
	return sink.Appends, s.Name + ".WriteOptions.ChangeColumn"
}

// Open implements [sink.Sink].
func (s *Sink[T]) Open(ctx context.Context, shard sink.Shard) (sink.Writer[T], error) {
	files, err := s.Files.open(ctx, shard)
	if err != nil {
		return nil, err
	}
	if len(s.Files.levels) > 0 {
		return &keyPartitionedWriter[T]{partitioner: newKeyPartitioner(files), keys: s.keys, encoder: s.encoder()}, nil
	}
	w := &writer[T]{shards: files}
	for range files.shardWriters {
		w.encoders = append(w.encoders, s.encoder())
	}
	return w, nil
}

func (s *Files) open(ctx context.Context, shard sink.Shard) (shardSet, error) {
	if err := s.Validate(); err != nil {
		return shardSet{}, err
	}
	w, err := s.openShards(ctx, shard)
	if err != nil {
		return shardSet{}, fmt.Errorf("%s: %w", s.Name, err)
	}
	return w, nil
}

func (s *Files) openShards(ctx context.Context, shard sink.Shard) (w shardSet, err error) {
	shards := s.Options.Shards
	if shards == 0 {
		shards = shard.Of
	}
	if shard.Index < 0 || shard.Index >= shard.Of || shard.Of > shards {
		return w, fmt.Errorf("the runner opened writer %d of %d for the %d shards of %s; it must open no more than sink.Sharded specifies", shard.Index, shard.Of, shards, s)
	}
	names := s.newFileNaming()
	if err := names.dest.ensureWritable(ctx, temporaryName(names.finalName(shard.Index, shards, 0, 0), shard.Owner)); err != nil {
		return w, err
	}
	w = shardSet{sinkName: s.Name, naming: names}
	for i := shard.Index; i < shards; i += shard.Of {
		f := &shardWriter{sink: s, naming: names, shard: i, shardCount: shards, owner: shard.Owner}
		if shard.Resumed {
			nextPart, err := s.parts.nextPartNumber(ctx, names, i, shards)
			if err != nil {
				return w, err
			}
			f.partNumber = max(int(shard.FirstPrepare), nextPart)
		}
		w.shardWriters = append(w.shardWriters, f)
	}
	if shard.Resumed {
		return w, s.checkColumns(ctx, names)
	}
	if w.replacedFiles, err = s.existingOutput(ctx, names); shard.Index > 0 {
		w.replacedFiles = nil // only the first writer removes existing output
	}

	// In a job with state, the files may be the sink's own, from before it was renamed.
	if len(w.replacedFiles) > 0 && shard.Owner != "" {
		ctxlog.FromContext(ctx).Info("a new sink overwrites the existing output at its first commit", "files", len(w.replacedFiles), "example", names.path(string(w.replacedFiles[0].Name)))
	}
	return w, err
}

// existingOutput lists an earlier job's output, which is to be replaced. Without Overwrite, such output is an error.
func (s *Files) existingOutput(ctx context.Context, names *fileNaming) (list []replacedFile, err error) {
	if err := names.list(ctx, false, func(o parsedFileName) { list = append(list, replacedFile{Name: stored.Path(o.name)}) }); err != nil {
		return nil, err
	}
	if err := names.listMarkersAndReceipts(ctx, func(name string) { list = append(list, replacedFile{Name: stored.Path(name)}) }); err != nil {
		return nil, err
	}
	if names.singleFile {
		if err := s.checkNoShardedOutput(ctx); err != nil {
			return nil, err
		}
	}
	if len(list) > 0 && !s.Options.Overwrite {
		return nil, fmt.Errorf("%s already exists; remove it, write somewhere else, or set Overwrite to replace it", names.path(string(list[0].Name)))
	}
	return list, forEachParallel(len(list), ioConcurrency, func(i int) (err error) {
		list[i].Size, list[i].Modified, err = names.dest.stat(ctx, string(list[i].Name))
		return err
	})
}

// checkNoShardedOutput returns an error if an earlier job wrote sharded files where this job writes a single file. A
// consumer reading by prefix would get both results.
func (s *Files) checkNoShardedOutput(ctx context.Context) error {
	names, first := s.newFileNamingFor(false), ""
	if err := names.list(ctx, false, func(o parsedFileName) { first = cmp.Or(first, o.name) }); err != nil || first == "" {
		return err
	}
	return fmt.Errorf("%s already exists, from a job that wrote several shards, so a consumer of all these files would get both results; remove it, or write somewhere else", names.path(first))
}

func (s *Files) compression() compression.Format {
	if s.Options.Compression == compression.Auto {
		return compression.OfName(s.String())
	}
	return s.Options.Compression
}
