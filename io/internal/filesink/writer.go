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
	shardSet
	encoders []Encoder[T] // one per shard
}

func (w *writer[T]) Write(ctx context.Context, v *T, m *model.Meta) (err error) {
	f, i := w.nextShard(m.Pane.Retraction)
	if w.err != nil {
		return w.err
	}
	if f.buf, err = w.encoders[i](f.buf, v); err != nil || len(f.buf) >= f.flushAt {
		return w.flush(ctx, f, err)
	}
	return nil
}

// A shardSet distributes a writer's rows round-robin over the writer's shards. In changelog output, all rows go to the
// first shard, so that the changes to each row stay in order within one file.
type shardSet struct {
	name  string // sink name
	names *fileNaming
	list  []*shardWriter
	next  int // shard for the next row
	// replaced are the files to remove at the first Commit.
	replaced []replacedFile
	err      error // sticky error
}

// nextShard returns the shard for the next row and its index, after writing the row's change prefix.
func (w *shardSet) nextShard(deleted bool) (f *shardWriter, i int) {
	if w.err != nil {
		return nil, 0
	}
	i = w.next
	f = w.list[i]
	if w.next++; w.next == len(w.list) || f.sink.Inserted != "" {
		w.next = 0
	}
	if f.out == nil {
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
	return fmt.Errorf("%s: writing %s: %w", w.name, w.names.path(f.finalPath()), err)
}

func (w *shardSet) Prepare(ctx context.Context) ([]byte, error) {
	for _, f := range w.list {
		if w.err != nil {
			break
		}
		if err := f.prepare(ctx); err != nil {
			w.err = w.wrapError(f, err)
		}
	}
	return w.makeCommittable(ctx, w.list)
}

// makeCommittable returns the committable for the finished files and increments the part file number of their shards.
func (w *shardSet) makeCommittable(ctx context.Context, files []*shardWriter) (data []byte, err error) {
	c := committable{Replaced: w.replaced, Folder: w.names.dest.id()}
	for _, f := range files {
		if len(f.finishedFiles) > 0 {
			c.Files, f.finishedFiles = append(c.Files, f.finishedFiles...), nil
			f.sink.parts.recordPartNumber(f.names, f.shard, f.shardCount, f.part)
			f.part++
		}
	}
	if w.err == nil && len(c.Files)+len(c.Replaced) == 0 {
		return nil, nil
	}
	if w.err == nil {
		if data, err = c.syncAndEncode(ctx, w.names, w.list[0].newTemporaryName()); err != nil {
			w.err = fmt.Errorf("%s: %w", w.name, err)
		}
	}
	if w.err != nil { // these files will never be committed
		return nil, errors.Join(w.err, c.removeTemporaryFiles(ctx, w.names))
	}
	w.replaced = nil
	return data, nil
}

func (w *shardSet) Close() error { return w.close(w.list) }

// closeTimeout limits how long Close waits for an object store. Any temporary files that remain are removed later by
// [Files.Sweep].
const closeTimeout = 30 * time.Second

func (w *shardSet) close(files []*shardWriter) error {
	var unwanted committable
	for _, f := range files {
		unwanted.Files, f.finishedFiles = append(unwanted.Files, f.finishedFiles...), nil
		if f.out != nil {
			f.out.stored.file.discard()
			unwanted.Files, f.out = append(unwanted.Files, preparedFile{Temporary: stored.Path(f.out.name)}), nil
		}
	}
	if w.err == nil {
		w.err = fmt.Errorf("%s: the writer was closed", w.name)
	}
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	if err := unwanted.removeTemporaryFiles(ctx, w.names); err != nil {
		return fmt.Errorf("%s: removing unprepared files: %w", w.name, err)
	}
	return nil
}

// A shardWriter writes the part files of one shard in one directory. The rows between two checkpoints share one part
// number, and span several files if they exceed MaxFileBytes.
type shardWriter struct {
	sink              *Files
	names             *fileNaming
	dir               string // key directories, ending in a slash, or ""
	shard, shardCount int
	owner             string
	buf               []byte         // encoded rows not yet written
	flushAt           int            // length at which buf is flushed
	out               *partFile      // nil between the end of a file and the next write
	part              int            // current part number
	finishedFiles     []preparedFile // finished files with the current part number
}

func (f *shardWriter) fileName() string {
	return f.names.finalName(f.shard, f.shardCount, f.part, len(f.finishedFiles))
}

func (f *shardWriter) finalPath() string { return f.dir + f.fileName() }

// newTemporaryName returns a new temporary file name. The temporary files of all keys share one directory, so that
// [Files.Sweep] needs to list only that directory.
func (f *shardWriter) newTemporaryName() string { return temporaryName(f.fileName(), f.owner) }

func (f *shardWriter) beginFile() error {
	name := f.newTemporaryName()
	file, err := f.names.dest.create(name)
	if err != nil {
		return err
	}
	f.out = &partFile{name: name, stored: checksumWriter{file: file}}
	f.buf, f.flushAt = append(f.buf[:0], f.sink.Header...), f.bufferLimit(0)
	return f.out.begin(f.sink, f.dir)
}

// bufferLimit returns the number of bytes to buffer for a file of the given size, or 0 if the file is full.
func (f *shardWriter) bufferLimit(size int64) int {
	if most := f.sink.Options.MaxFileBytes; most > 0 {
		return int(max(0, min(bufferBytes, most-size)))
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
	if f.flushAt = f.bufferLimit(f.out.body.Size()); f.flushAt <= 0 {
		return f.finishFile(ctx)
	}
	return nil
}

func (f *shardWriter) writeBuffer() (err error) {
	if len(f.buf) > 0 {
		_, err = f.out.body.Write(f.buf)
	}
	f.buf = f.buf[:0]
	return err
}

// finishFile finishes the current file, if any.
func (f *shardWriter) finishFile(ctx context.Context) error {
	if f.out == nil {
		return nil
	}
	if err := f.writeBuffer(); err != nil {
		return err
	}
	if err := f.out.finish(ctx); err != nil {
		return err
	}
	f.finishedFiles = append(f.finishedFiles, preparedFile{stored.Path(f.out.name), stored.Path(f.finalPath()), f.out.stored.size, f.out.stored.sum})
	f.out = nil
	return nil
}

// prepare finishes the shard's current file for a checkpoint.
func (f *shardWriter) prepare(ctx context.Context) error {
	// If Shards is set, every shard produces a file, even one with only a header.
	if f.out == nil && f.part == 0 && len(f.finishedFiles) == 0 && f.sink.Options.Shards > 0 {
		if err := f.beginFile(); err != nil {
			return err
		}
	}
	return f.finishFile(ctx)
}
