package spill

import "encoding/binary"

// A Record is a group, a key and a row, any of which may be empty. They are adjacent, so that records sort by their Data.
type Record struct {
	Data             string
	groupEnd, keyEnd int
}

// Group returns the group of a sorted record.
func (r Record) Group() string { return r.Data[:r.groupEnd] }

// Key returns the key.
func (r Record) Key() string { return r.Data[r.groupEnd:r.keyEnd] }

// Row returns the row.
func (r Record) Row() string { return r.Data[r.keyEnd:] }

// chunkBytes is the size of a complete chunk, unless one record is larger. Each task has an incomplete one for each
// partition. It is a size class of the allocator, so a slightly larger chunk would waste an eighth of its memory.
const chunkBytes = 16 << 10

// maxHeaderBytes is the size of the three lengths of a record that fits in a chunk.
const maxHeaderBytes = 3 * binary.MaxVarintLen16

// A list is a sequence of records. Each is stored as the lengths of its three parts, followed by their bytes.
type list struct {
	chunks []chunk
	// bytes and records are the totals of the chunks.
	bytes, records int64
}

// append moves the records of another list to the end of l.
func (l *list) append(other *list) {
	l.chunks = append(l.chunks, other.chunks...)
	l.bytes += other.bytes
	l.records += other.records
	*other = list{}
}

func (l *list) addChunk(c chunk) {
	l.chunks = append(l.chunks, c)
	l.bytes += int64(c.size)
	l.records += int64(c.records)
}

// A listWriter appends records to a list.
type listWriter struct {
	list
	buffer   []byte
	buffered int // the number of its records
}

func (w *listWriter) add(m *Memory, group, key, row string) {
	if len(w.buffer)+maxHeaderBytes+len(group)+len(key)+len(row) > chunkBytes {
		w.flush(m)
	}
	b := binary.AppendUvarint(w.buffer, uint64(len(group)))
	b = binary.AppendUvarint(b, uint64(len(key)))
	b = binary.AppendUvarint(b, uint64(len(row)))
	b = append(b, group...)
	b = append(b, key...)
	w.buffer = append(b, row...)
	w.buffered++
	if len(w.buffer) > chunkBytes {
		w.flush(m)
	}
}

func (w *listWriter) flush(m *Memory) {
	if len(w.buffer) == 0 {
		return
	}
	c := m.put(w.buffer)
	c.records = w.buffered
	w.addChunk(c)
	w.buffer = w.buffer[:0]
	w.buffered = 0
}

// A listReader reads a list, and releases its chunks.
type listReader struct {
	memory *Memory
	chunks []chunk
	rest   string // of the current chunk
	// keepsChunks is set if the list will be read again.
	keepsChunks bool
	// Record is the result of next.
	Record
}

// next reads a record, and reports whether there was one.
func (r *listReader) next() bool {
	if r.rest == "" {
		if len(r.chunks) == 0 {
			return false
		}
		r.rest = r.memory.read(&r.chunks[0])
		if !r.keepsChunks {
			r.memory.release(&r.chunks[0])
		}
		r.chunks = r.chunks[1:]
	}
	groupLen, rest := cutLength(r.rest)
	keyLen, rest := cutLength(rest)
	rowLen, rest := cutLength(rest)
	r.groupEnd = groupLen
	r.keyEnd = groupLen + keyLen
	r.Data = rest[:r.keyEnd+rowLen]
	r.rest = rest[len(r.Data):]
	return true
}

// cutLength is [binary.Uvarint] for a string.
func cutLength(s string) (n int, rest string) {
	for i := 0; ; i++ {
		n |= int(s[i]&0x7f) << (7 * i)
		if s[i] < 0x80 {
			return n, s[i+1:]
		}
	}
}
