package filesink

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/io/internal/stored"
	"github.com/millrace/millrace/model"
)

const bufferBytes = 64 << 10

// A writer is the [sink.Writer] that encodes elements and writes them to its shards' files.
type writer[T any] struct {
	shards   shardSet     // not embedded, because Go would compile each of its methods for each element type
	encoders []Encoder[T] // one per shard
}

func (w *writer[T]) Write(ctx context.Context, v *T, m *model.Meta) (err error) {
	f, i := w.shards.nextShard(m.Pane.Retraction)
	if w.shards.err != nil {
		return w.shards.err
	}
	if f.buf, err = w.encoders[i](f.buf, v); err != nil || len(f.buf) >= f.flushThreshold {
		return w.shards.flush(ctx, f, err)
	}
	return nil
}

func (w *writer[T]) Prepare(ctx context.Context) ([]byte, error) { return w.shards.Prepare(ctx) }
func (w *writer[T]) Close() error                                { return w.shards.Close() }

// A shardSet distributes a writer's rows round-robin over the writer's shards. In changelog output, all rows go to the
// first shard, so that the changes to each row stay in order within one file.
type shardSet struct {
	sinkName       string // sink name
	naming         *fileNaming
	shardWriters   []*shardWriter
	nextShardIndex int // shard for the next row
	// replacedFiles are the files to remove at the first Commit.
	replacedFiles []replacedFile
	laneEnds      []laneEnd // since the last Prepare
	err           error     // sticky error
}

// nextShard returns the shard for the next row and its index, after writing the row's change prefix.
func (w *shardSet) nextShard(deleted bool) (f *shardWriter, i int) {
	if w.err != nil {
		return nil, 0
	}
	i = w.nextShardIndex
	f = w.shardWriters[i]
	if w.nextShardIndex++; w.nextShardIndex == len(w.shardWriters) || f.sink.Inserted != "" {
		w.nextShardIndex = 0
	}
	if f.currentFile == nil {
		if err := f.beginFile(); err != nil {
			w.err = w.wrapError(f, err)
			return nil, 0
		}
	}
	f.buf = append(f.buf, f.sink.changePrefix(deleted)...)
	return f, i
}

// flush writes the encoded rows of shard f. The err argument is the encoder's result; if it is not nil, flush records
// that error instead of writing.
func (w *shardSet) flush(ctx context.Context, f *shardWriter, err error) error {
	if err != nil {
		err = encodingError{err}
	} else {
		err = f.flush(ctx)
	}
	if err != nil {
		w.err = w.wrapError(f, err)
	}
	return w.err
}

func (w *shardSet) wrapError(f *shardWriter, err error) error {
	return fmt.Errorf("%s: writing %s: %w", w.sinkName, w.naming.path(f.finalPath()), err)
}

func (w *shardSet) Prepare(ctx context.Context) ([]byte, error) {
	for _, f := range w.shardWriters {
		if w.err != nil {
			break
		}
		if err := f.prepare(ctx); err != nil {
			w.err = w.wrapError(f, err)
		}
	}
	return w.makeCommittable(ctx, w.shardWriters)
}

// makeCommittable returns the committable for the finished files and increments the part file number of their shards.
func (w *shardSet) makeCommittable(ctx context.Context, files []*shardWriter) (data []byte, err error) {
	c := committable{Replaced: w.replacedFiles, Folder: w.naming.dest.id(), LaneEnds: w.laneEnds}
	for _, f := range files {
		if len(f.finishedFiles) > 0 {
			c.Files, f.finishedFiles = append(c.Files, f.finishedFiles...), nil
			f.sink.parts.recordPartNumber(f.naming, f.shard, f.shardCount, f.partNumber)
			f.partNumber++
		}
	}
	if w.err == nil && len(c.Files)+len(c.Replaced)+len(c.LaneEnds) == 0 {
		return nil, nil
	}
	if w.err == nil {
		if data, err = c.syncAndEncode(ctx, w.naming, w.shardWriters[0].newTemporaryName()); err != nil {
			w.err = fmt.Errorf("%s: %w", w.sinkName, err)
		}
	}
	if w.err != nil { // these files will never be committed
		return nil, errors.Join(w.err, c.removeTemporaryFiles(ctx, w.naming))
	}
	w.replacedFiles = nil
	w.laneEnds = nil
	return data, nil
}

func (w *shardSet) Close() error { return w.close(w.shardWriters) }

// closeTimeout limits how long Close waits for an object store. Any temporary files that remain are removed later by
// [Files.Sweep].
const closeTimeout = 30 * time.Second

func (w *shardSet) close(files []*shardWriter) error {
	var discarded committable
	for _, f := range files {
		discarded.Files, f.finishedFiles = append(discarded.Files, f.finishedFiles...), nil
		if f.currentFile != nil {
			f.currentFile.fileWriter.file.discard()
			discarded.Files, f.currentFile = append(discarded.Files, preparedFile{Temporary: stored.Path(f.currentFile.name)}), nil
		}
	}
	if w.err == nil {
		w.err = fmt.Errorf("%s: the writer was closed", w.sinkName)
	}
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	if err := discarded.removeTemporaryFiles(ctx, w.naming); err != nil {
		return fmt.Errorf("%s: removing unprepared files: %w", w.sinkName, err)
	}
	return nil
}

// A shardWriter writes the part files of one shard in one directory. The rows between two checkpoints share one part
// number, and span several files if they exceed MaxFileBytes.
type shardWriter struct {
	sink              *Files
	naming            *fileNaming
	dir               string // key directories, ending in a slash, or ""
	shard, shardCount int
	owner             string
	buf               []byte         // encoded rows not yet written
	flushThreshold    int            // length at which buf is flushed
	currentFile       *partFile      // nil between the end of a file and the next write
	partNumber        int            // current part number
	finishedFiles     []preparedFile // finished files with the current part number
}

func (f *shardWriter) fileName() string {
	return f.naming.finalName(f.shard, f.shardCount, f.partNumber, len(f.finishedFiles))
}

func (f *shardWriter) finalPath() string { return f.dir + f.fileName() }

// newTemporaryName returns a new temporary file name. The temporary files of all keys share one directory, so that
// [Files.Sweep] needs to list only that directory.
func (f *shardWriter) newTemporaryName() string { return temporaryName(f.fileName(), f.owner) }

func (f *shardWriter) beginFile() error {
	name := f.newTemporaryName()
	file, err := f.naming.dest.create(name)
	if err != nil {
		return err
	}
	f.currentFile = &partFile{name: name, fileWriter: checksumWriter{file: file}}
	f.buf, f.flushThreshold = append(f.buf[:0], f.sink.Header...), f.bufferLimit(0)
	return f.currentFile.begin(f.sink, f.dir)
}

// bufferLimit returns the number of bytes to buffer for a file of the given size, or 0 if the file is full.
func (f *shardWriter) bufferLimit(size int64) int {
	if limit := f.sink.Options.MaxFileBytes; limit > 0 {
		return int(max(0, min(bufferBytes, limit-size)))
	}
	return bufferBytes
}

// An encodingError is the error for a value that cannot be encoded. It is a [model.PermanentError].
type encodingError struct{ error }

func (e encodingError) Unwrap() error { return e.error }
func (encodingError) Permanent() bool { return true }

// flush writes the buffer and finishes the file if it has reached MaxFileBytes.
func (f *shardWriter) flush(ctx context.Context) error {
	if err := f.writeBuffer(); err != nil {
		return err
	}
	if f.flushThreshold = f.bufferLimit(f.currentFile.body.Size()); f.flushThreshold <= 0 {
		return f.finishFile(ctx)
	}
	return nil
}

func (f *shardWriter) writeBuffer() (err error) {
	if len(f.buf) > 0 {
		_, err = f.currentFile.body.Write(f.buf)
	}
	f.buf = f.buf[:0]
	return err
}

// finishFile finishes the current file, if any.
func (f *shardWriter) finishFile(ctx context.Context) error {
	if f.currentFile == nil {
		return nil
	}
	if err := f.writeBuffer(); err != nil {
		return err
	}
	if err := f.currentFile.finish(ctx); err != nil {
		return err
	}
	f.finishedFiles = append(f.finishedFiles, preparedFile{stored.Path(f.currentFile.name), stored.Path(f.finalPath()), f.currentFile.fileWriter.size, f.currentFile.fileWriter.checksum})
	f.currentFile = nil
	return nil
}

// prepare finishes the shard's current file for a checkpoint.
func (f *shardWriter) prepare(ctx context.Context) error {
	// If Shards is set, every shard produces a file, even one with only a header.
	if f.currentFile == nil && f.partNumber == 0 && len(f.finishedFiles) == 0 && f.sink.Options.Shards > 0 {
		if err := f.beginFile(); err != nil {
			return err
		}
	}
	return f.finishFile(ctx)
}
