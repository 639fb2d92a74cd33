package checkpoint

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A keyLog is an append-only file of key-value records. An in-memory hash table, the index field, points to each key's
// latest record. Writes need no sorting, and a read takes one system call. The file is never synced, because no other
// process reads it.
//
// Invariant: a key has at most one slot, which points to the key's latest change.
//
// Any goroutine may call get, even with the take argument set, which frees the key's slot. The other methods require
// [Store.mu].
type keyLog struct {
	fs       vfs.FS
	baseName string // file name without its number
	// fileGeneration is incremented each time the file is rewritten.
	fileGeneration int
	// flushedOffset is the offset up to which the records have also been written to the database. Records covered by a
	// pending range deletion may have been left out.
	flushedOffset      int64
	compactedSize      int64  // size after the last compaction
	bufferBytesWritten int    // bytes of writeBuffer that are already in the file after a partial write
	writeBufferCopy    []byte // copy of writeBuffer, because a vfs.File may modify the buffer that it writes
	cache              readCache

	mu    sync.Mutex // guards index, and writes to the fields below
	index hashIndex
	// fullyIndexedStateIDs lists the state IDs for which every key has a slot or is in its bucket's filter.
	fullyIndexedStateIDs []uint64
	file                 vfs.File // nil until something is written
	fileSize             int64    // size of the file
	writeBuffer          []byte   // write buffer: records not yet appended to the file
	// lastRecordSize is the size of the record that was read last. The next one is probably similar, and can then be read
	// with one call.
	lastRecordSize int
}

// A readCache holds the part of the log file around a record that was recently superseded. Superseding a record
// requires reading it to compare its key. Checkpoints save compressed state in roughly the same key order each time, so
// the next changes often supersede nearby records, which can then be read without a system call.
type readCache struct {
	fileOffset int64
	bytes      []byte
}

// A logRecord holds, in order: a checksum of the following fields, the key size, the value size, the key and the value.
type logRecord []byte

const (
	recordHeaderBytes = 8
	// maxRecordBytes is the maximum size of a record. Larger entries bypass the log, because writing them to both the log
	// and a table would cost too much.
	maxRecordBytes = 16 << 10
	// typicalRecordBytes is the minimum size of the first read, before a record's size is known.
	typicalRecordBytes = 256
	// readCacheBytes is the size of a readCache.
	readCacheBytes = 2 << 10
	// maxWriteBufferBytes is the size at which the write buffer is flushed to the file.
	maxWriteBufferBytes = 32 << 10
	// maxLogBytes is the maximum size of a log, whose offsets are 32 bits.
	maxLogBytes = 1 << 30
)

var recordCRCTable = crc32.MakeTable(crc32.Castagnoli)

func appendRecord(dst, key, value []byte) []byte {
	start := len(dst)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(len(key))<<32|uint64(len(value))<<48)
	dst = append(append(dst, key...), value...)
	binary.LittleEndian.PutUint32(dst[start:], crc32.Checksum(dst[start+4:], recordCRCTable))
	return dst
}

func (r logRecord) keyEnd() int   { return recordHeaderBytes + int(binary.LittleEndian.Uint16(r[4:])) }
func (r logRecord) size() int     { return r.keyEnd() + int(binary.LittleEndian.Uint16(r[6:])) }
func (r logRecord) key() []byte   { return r[recordHeaderBytes:r.keyEnd()] }
func (r logRecord) value() []byte { return r[r.keyEnd():] }

// parseRecord returns the record at the start of b, or nil if it is truncated or corrupt.
func parseRecord(b []byte) logRecord {
	if len(b) < recordHeaderBytes || len(b) < logRecord(b).size() {
		return nil
	}
	b = b[:logRecord(b).size()]
	if binary.LittleEndian.Uint32(b) != crc32.Checksum(b[4:], recordCRCTable) {
		return nil
	}
	return b
}

func (l *keyLog) size() int64 { return l.fileSize + int64(len(l.writeBuffer)) }

func (l *keyLog) path(number int) string { return fmt.Sprintf("%s-%d.keys", l.baseName, number) }

func (l *keyLog) errCorrupt(at int64) error {
	return fmt.Errorf("the spill file %s is corrupt at byte %d; check the disk and restart the job; no checkpoint needs the file", l.path(l.fileGeneration), at)
}

// readAt fills buf with up to n bytes of the file.
func (l *keyLog) readAt(buf []byte, at int64, n int) ([]byte, error) {
	n = int(min(int64(n), l.fileSize-at))
	buf = slices.Grow(buf[:0], n)[:n]
	got, err := l.file.ReadAt(buf, at)
	if errors.Is(err, io.EOF) { // ignore EOF, because the caller detects short reads
		err = nil
	}
	return buf[:got], err
}

func (l *keyLog) firstReadBytes() int {
	return max(typicalRecordBytes, l.lastRecordSize+l.lastRecordSize/8)
}

// read returns the record at an offset, reusing buf if it is large enough.
func (l *keyLog) read(buf []byte, at int64) (logRecord, error) {
	if at >= l.fileSize {
		r := logRecord(l.writeBuffer[at-l.fileSize:])
		return append(buf[:0], r[:r.size()]...), nil
	}
	buf, err := l.readAt(buf, at, l.firstReadBytes())
	if err == nil && len(buf) >= recordHeaderBytes && logRecord(buf).size() > len(buf) {
		buf, err = l.readAt(buf, at, logRecord(buf).size())
	}
	if err != nil {
		return nil, err
	}
	if r := parseRecord(buf); r != nil {
		l.lastRecordSize = len(r)
		return r, nil
	}
	return nil, l.errCorrupt(at)
}

// readCached is like read but uses l.cache.
func (l *keyLog) readCached(buf []byte, at int64) (r logRecord, err error) {
	n := &l.cache
	if at >= l.fileSize {
		return l.read(buf, at)
	}
	if at < n.fileOffset || at >= n.fileOffset+int64(len(n.bytes)) {
		n.fileOffset = max(0, at-readCacheBytes/4)
		if n.bytes, err = l.readAt(n.bytes, n.fileOffset, readCacheBytes); err != nil {
			n.bytes = nil
			return nil, err
		}
	}
	if r = parseRecord(n.bytes[min(at-n.fileOffset, int64(len(n.bytes))):]); r == nil { // the record may extend past the cached range
		return l.read(buf, at)
	}
	return append(buf[:0], r...), nil
}

// find returns the slot of a key in its bucket, or -1. It leaves the key's record in buf.
func (l *keyLog) find(b *hashBucket, tag byte, key []byte, buf *[]byte, read func(*keyLog, []byte, int64) (logRecord, error)) (int, error) {
	for i := range bucketSlots {
		if b[i] != tag {
			continue
		}
		r, err := read(l, *buf, b.offset(i))
		if err != nil {
			return -1, err
		}
		if *buf = r; bytes.Equal(r.key(), key) {
			return i, nil
		}
	}
	return -1, nil
}

// get appends the value of key to dst if the log has it. If take is set, the key is removed from the index. If the
// key is not found and definitive is false, it may exist elsewhere.
func (l *keyLog) get(key, dst []byte, take bool) (value []byte, found, definitive bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.index == nil {
		return dst, false, false, nil
	}
	b, tag := l.index.bucketFor(key)
	dst = slices.Grow(dst, l.firstReadBytes())
	buf := dst[len(dst):]
	i, err := l.find(b, tag, key, &buf, (*keyLog).read)
	if i < 0 {
		return dst, false, !b.mayBeUnindexed(tag) && slices.Contains(l.fullyIndexedStateIDs, stateIDOf(key)), err
	}
	if take {
		b.setSlot(i, 0, 0)
	}
	return append(dst, logRecord(buf).value()...), true, true, nil
}

// markInDatabase records that the database contains a key.
func (l *keyLog) markInDatabase(key []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	b, tag := l.index.bucketFor(key)
	b.markUnindexed(tag)
}

// markFullyIndexed records that every key of a state is in the hash index or in a bucket's filter.
func (l *keyLog) markFullyIndexed(cell uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.fullyIndexedStateIDs = append(l.fullyIndexedStateIDs, cell)
}

// appendChange appends a key's latest change and reports whether the log accepted it. Deletions and empty values are
// never accepted. A rejected change removes the key from the index. buf is scratch space.
func (l *keyLog) appendChange(key, value []byte, deleted bool, buf *[]byte) (accepted bool, err error) {
	if len(l.writeBuffer) >= maxWriteBufferBytes {
		if err := l.flushWriteBuffer(); err != nil {
			return false, err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	b, tag := l.index.bucketFor(key)
	i, err := l.find(b, tag, key, buf, (*keyLog).readCached)
	if err != nil {
		return false, err
	}
	fits := len(value) > 0 && recordHeaderBytes+len(key)+len(value) <= maxRecordBytes && l.size() < maxLogBytes
	if i < 0 && fits {
		if i = b.findReusableSlot(l.flushedOffset); i >= 0 && b[i] != 0 {
			b.markUnindexed(b[i])
		}
	}
	if i < 0 || !fits {
		if i >= 0 {
			b.setSlot(i, 0, 0)
		}
		if !deleted {
			b.markUnindexed(tag)
		}
		return false, nil
	}
	b.setSlot(i, tag, l.size())
	l.writeBuffer = appendRecord(l.writeBuffer, key, value)
	return true, nil
}

// flushWriteBuffer flushes the buffered records to the file. It may be retried after a failure.
func (l *keyLog) flushWriteBuffer() (err error) {
	if len(l.writeBuffer) == 0 {
		return nil
	}
	f := l.file
	if f == nil {
		if f, err = l.fs.Create(l.path(l.fileGeneration), vfs.WriteCategoryUnspecified); err != nil {
			return err
		}
	}
	l.writeBufferCopy = append(l.writeBufferCopy[:0], l.writeBuffer[l.bufferBytesWritten:]...)
	n, err := f.Write(l.writeBufferCopy)
	l.bufferBytesWritten += n
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.file = f; err == nil {
		l.fileSize, l.writeBuffer, l.bufferBytesWritten = l.size(), l.writeBuffer[:0], 0
	}
	return err
}

// visitLiveRecords scans one block of the file, starting at the given offset. It calls visit with each record, and its
// slot, that is still in the hash index and whose key satisfies the wanted function. It returns the offset at which to
// continue. The caller must hold mu. buf is scratch space.
func (l *keyLog) visitLiveRecords(at int64, buf *[]byte, wanted func(key []byte) bool, visit func(r logRecord, b *hashBucket, i int)) (next int64, err error) {
	if *buf, err = l.readAt(*buf, at, 8*maxRecordBytes); err != nil {
		return at, err
	}
	var (
		batch  prefetcher
		starts [len(batch.buckets)]int
	)
	visitAhead := func() {
		for j := range batch.prefetch() {
			if i := batch.buckets[j].slotAtOffset(batch.tags[j], at+int64(starts[j])); i >= 0 {
				r := logRecord((*buf)[starts[j]:])
				visit(r[:r.size()], batch.buckets[j], i)
			}
		}
	}
	n := 0 // total size of the complete records
	for r := parseRecord(*buf); r != nil; r = parseRecord((*buf)[n:]) {
		if wanted(r.key()) {
			if starts[batch.n] = n; batch.add(l.index, r.key()) {
				visitAhead()
			}
		}
		n += len(r)
	}
	if n == 0 {
		return at, l.errCorrupt(at)
	}
	visitAhead()
	return at + int64(n), nil
}

func matchAllKeys([]byte) bool { return true }

// removeKeys frees the slots of dropped keys by scanning the whole log. buf is scratch space.
func (l *keyLog) removeKeys(dropped func(key []byte) bool, buf *[]byte) error {
	err := l.flushWriteBuffer()
	for at := int64(0); at < l.fileSize && err == nil; {
		l.mu.Lock()
		at, err = l.visitLiveRecords(at, buf, dropped, func(r logRecord, b *hashBucket, i int) {
			b.setSlot(i, 0, 0)
			l.compactedSize = max(0, l.compactedSize-int64(len(r))) // makes the next compaction happen sooner
		})
		l.mu.Unlock()
	}
	return err
}

// compact copies the live records to a new file and removes the old one. The write buffer must be empty. On failure, the log
// is unchanged. buf is scratch space.
func (l *keyLog) compact(buf *[]byte) (err error) {
	type move struct {
		b      *hashBucket
		i      uint8
		offset uint32
	}
	var moves []move
	to := keyLog{fs: l.fs, baseName: l.baseName, fileGeneration: l.fileGeneration + 1}
	defer to.removeFile() // removes the new file on failure; on success the files are swapped, so it removes the old file
	l.mu.Lock()
	defer l.mu.Unlock()
	for at := int64(0); at < l.fileSize; {
		at, err = l.visitLiveRecords(at, buf, matchAllKeys, func(r logRecord, b *hashBucket, i int) {
			moves = append(moves, move{b, uint8(i), uint32(to.size())})
			if to.writeBuffer = append(to.writeBuffer, r...); b.offset(i) < l.flushedOffset {
				to.flushedOffset = to.size()
			}
		})
		if err == nil {
			err = to.flushWriteBuffer()
		}
		if err != nil {
			return err
		}
	}
	for _, m := range moves {
		m.b.setSlot(int(m.i), m.b[m.i], int64(m.offset))
	}
	l.file, to.file = to.file, l.file
	l.fileGeneration, to.fileGeneration = to.fileGeneration, l.fileGeneration
	l.fileSize, l.compactedSize, l.flushedOffset, l.cache = to.fileSize, to.fileSize, to.flushedOffset, readCache{}
	return nil
}

// reset empties the log.
func (l *keyLog) reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.index)
	l.fullyIndexedStateIDs = nil
	l.removeFile()
	l.fileSize, l.compactedSize, l.flushedOffset, l.writeBuffer, l.bufferBytesWritten, l.cache = 0, 0, 0, nil, 0, readCache{}
}

// removeFile deletes the log's file. Errors are ignored, because the next Open removes it.
func (l *keyLog) removeFile() {
	if l.file != nil {
		_ = l.file.Close()
		_ = l.fs.Remove(l.path(l.fileGeneration))
		l.file = nil
	}
}
