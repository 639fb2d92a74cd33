package filesink

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/model"
)

const (
	defaultOpenFiles = 32
	// maxBufferedBytes is a writer's memory budget for the rows of keys without an open file.
	maxBufferedBytes = 16 << 20
)

// A keyPartitionedWriter is a [sink.Writer] that writes to one directory per key.
type keyPartitionedWriter[T any] struct {
	partitioner *keyPartitioner
	keys        []func(T) string
	encoder     Encoder[T]
}

func (w *keyPartitionedWriter[T]) Write(ctx context.Context, v *T, m *model.Meta) (err error) {
	k := w.partitioner
	if k.err != nil {
		return k.err
	}
	k.currentDir, err = appendDir(k.currentDir[:0], k.dirNamers, w.keys, v, m)
	if err != nil {
		return k.fail(encodingError{err})
	}
	if k.row, err = w.encoder(append(k.row[:0], k.template.sink.changePrefix(m.Pane.Retraction)...), v); err != nil {
		return k.fail(encodingError{err})
	}
	return k.fail(k.addRow(ctx))
}

func (w *keyPartitionedWriter[T]) Prepare(ctx context.Context) ([]byte, error) {
	return w.partitioner.prepare(ctx)
}
func (w *keyPartitionedWriter[T]) Close() error { return w.partitioner.close() }

// A keyPartitioner holds, by directory, the rows written since the last Prepare.
//
// Each key buffers its rows, and gets an open file when its buffer fills, until the limit on open files is reached.
// Rows for the remaining keys stay in memory or are spilled to disk, and Prepare writes them key by key. Files are
// never closed early, because a closed file cannot be appended to if it is compressed, has a footer or is in a bucket.
// Each key thus has one file per checkpoint, whatever the row order.
type keyPartitioner struct {
	shardSet
	template        *shardWriter // copied to create each directory's shardWriter; writes nothing itself
	dirNamers       []dirNamer
	currentDir, row []byte // directory and encoding of the current element

	dirs             map[string]*keyDir
	openFileCount    int // directories with an open file
	maxOpenFiles     int
	bufferedBytes    int // memory used by buffered rows
	maxBufferedBytes int
	spill            spillFile
}

// A keyDir holds the rows of one key.
type keyDir struct {
	writer           *shardWriter // nil while the rows are buffered
	lastSpilledChunk spillChunk   // last spilled chunk
	bufferedRows     []byte       // length-prefixed rows buffered since the last spill
}

func newKeyPartitioner(files shardSet) *keyPartitioner {
	template := files.shardWriters[0]
	return &keyPartitioner{
		shardSet: files, template: template, dirNamers: newDirNamers(template.sink.levels, template.sink.windowZone), dirs: map[string]*keyDir{},
		maxOpenFiles: cmp.Or(template.sink.Options.MaxOpenFiles, defaultOpenFiles), maxBufferedBytes: maxBufferedBytes,
	}
}

// fail puts the writer in the failed state, unless err is nil.
func (k *keyPartitioner) fail(err error) error {
	if err != nil {
		k.err = k.wrapError(k.writerForDir(string(k.currentDir)), err)
	}
	return k.err
}

func (k *keyPartitioner) writerForDir(in string) *shardWriter {
	f := *k.template
	f.dir = in
	return &f
}

// addRow adds k.row to the directory k.currentDir.
func (k *keyPartitioner) addRow(ctx context.Context) error {
	f := k.dirs[string(k.currentDir)]
	if f == nil {
		f = &keyDir{}
		k.dirs[string(k.currentDir)] = f
	}
	if f.writer != nil {
		return f.writer.writeRow(ctx, k.row)
	}
	k.bufferedBytes -= cap(f.bufferedRows)
	f.bufferedRows = append(binary.AppendUvarint(f.bufferedRows, uint64(len(k.row))), k.row...)
	if len(f.bufferedRows) >= bufferBytes && k.openFileCount < k.maxOpenFiles {
		k.openFileCount++
		return k.openFileAndFlushRows(ctx, string(k.currentDir), f)
	}
	if k.bufferedBytes += cap(f.bufferedRows); k.bufferedBytes > k.maxBufferedBytes {
		return k.spillAll()
	}
	return nil
}

func (f *shardWriter) writeRow(ctx context.Context, row []byte) error {
	if f.currentFile == nil {
		if err := f.beginFile(); err != nil {
			return err
		}
	}
	if f.buf = append(f.buf, row...); len(f.buf) >= f.flushThreshold {
		return f.flush(ctx)
	}
	return nil
}

// openFileAndFlushRows opens a file for the directory and writes its spilled and buffered rows.
func (k *keyPartitioner) openFileAndFlushRows(ctx context.Context, in string, f *keyDir) error {
	f.writer = k.writerForDir(in)
	add := func(rows []byte) error {
		for len(rows) > 0 {
			length, n := binary.Uvarint(rows)
			if err := f.writer.writeRow(ctx, rows[n:][:length]); err != nil {
				return err
			}
			rows = rows[n:][length:]
		}
		return nil
	}
	if err := k.spill.replay(f.lastSpilledChunk, add); err != nil {
		return err
	}
	rows := f.bufferedRows
	f.bufferedRows = nil
	return add(rows)
}

func (k *keyPartitioner) spillAll() error {
	if k.spill.file == nil {
		file, err := k.naming.dest.createScratch(k.template.newTemporaryName())
		if err != nil {
			return fmt.Errorf("creating a spill file: %w", err)
		}
		k.spill.begin(file)
	}
	for _, f := range k.dirs {
		if len(f.bufferedRows) > 0 {
			f.lastSpilledChunk, f.bufferedRows = k.spill.add(f.lastSpilledChunk, f.bufferedRows), nil
		}
	}
	k.bufferedBytes = 0
	return k.spill.flush()
}

func (k *keyPartitioner) prepare(ctx context.Context) ([]byte, error) {
	if k.err != nil {
		return nil, k.err
	}
	all := slices.Sorted(maps.Keys(k.dirs))
	waiting := slices.DeleteFunc(slices.Clone(all), func(in string) bool { return k.dirs[in].writer != nil })
	open := slices.DeleteFunc(slices.Clone(all), func(in string) bool { return k.dirs[in].writer == nil })
	for _, list := range [][]string{open, waiting} { // close open files first, to stay within the limit
		k.err = forEachParallel(len(list), min(ioConcurrency, k.maxOpenFiles), func(i int) error { return k.finishDir(ctx, list[i]) })
		if k.err != nil {
			return nil, k.err // Close removes the files
		}
	}
	for _, in := range all {
		k.template.finishedFiles = append(k.template.finishedFiles, k.dirs[in].writer.finishedFiles...)
	}
	k.reset()
	return k.makeCommittable(ctx, k.shardWriters[:1])
}

// finishDir writes a directory's remaining rows and finishes its file.
func (k *keyPartitioner) finishDir(ctx context.Context, in string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	var err error
	f := k.dirs[in]
	if f.writer == nil {
		err = k.openFileAndFlushRows(ctx, in, f)
	}
	if err == nil {
		err = f.writer.finishFile(ctx)
	}
	if f.writer.buf = nil; err != nil {
		return k.wrapError(f.writer, err)
	}
	return nil
}

func (k *keyPartitioner) reset() {
	k.spill.discard()
	k.dirs, k.openFileCount, k.bufferedBytes = map[string]*keyDir{}, 0, 0
}

func (k *keyPartitioner) close() error {
	var files []*shardWriter
	for _, f := range k.dirs {
		if f.writer != nil {
			files = append(files, f.writer)
		}
	}
	k.reset()
	return k.shardSet.close(files)
}
