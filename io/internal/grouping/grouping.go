// Package grouping groups small records by key, also if they do not fit in memory.
//
// It partitions the records by the hash of their keys, which costs less than sorting the keys. Invariant: it holds at most its
// limit in memory, and one partition while it is read.
package grouping

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/maphash"
	"os"
	"slices"

	"github.com/millrace/millrace/internal/util/tempfile"
)

const partitionCount = 256

// A Buffer collects records. It is not safe for concurrent use.
type Buffer struct {
	limit, bytes int
	seed         maphash.Seed
	partitions   [partitionCount]partition

	dir      string
	file     *tempfile.File // nil until the first spill
	fileSize int64
}

type partition struct {
	spilled []extent
	recent  []byte
}

type extent struct {
	offset int64
	size   int
}

// New returns a buffer with a memory limit in bytes. Its temporary file is in dir, or in the system's directory if that is "".
func New(limit int, dir string) *Buffer {
	return &Buffer{limit: limit, dir: dir, seed: maphash.MakeSeed()}
}

// Add copies a record.
func (b *Buffer) Add(key, value []byte) error {
	p := &b.partitions[maphash.Bytes(b.seed, key)%partitionCount]
	before := len(p.recent)
	p.recent = appendField(appendField(p.recent, key), value)
	b.bytes += len(p.recent) - before
	if b.bytes <= b.limit {
		return nil
	}
	if err := b.spill(); err != nil {
		return fmt.Errorf("writing a temporary file in %s: %w; it needs a writable directory with free space", cmp.Or(b.dir, os.TempDir()+" (TMPDIR)"), err)
	}
	return nil
}

func appendField(dst, field []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(field))), field...)
}

func cutField(b []byte) (field, rest []byte) {
	size, n := binary.Uvarint(b)
	return b[n:][:size], b[n:][size:]
}

func (b *Buffer) spill() (err error) {
	if b.file == nil {
		if b.file, err = tempfile.CreateIn(b.dir, "keys"); err != nil {
			return err
		}
	}
	for i := range b.partitions {
		p := &b.partitions[i]
		if _, err := b.file.Write(p.recent); err != nil {
			return err
		}
		p.spilled = append(p.spilled, extent{b.fileSize, len(p.recent)})
		b.fileSize += int64(len(p.recent))
		p.recent = nil
	}
	b.bytes = 0
	return nil
}

// Each visits the values of each key, in the order in which they were added. They are valid only during the call. The order
// of the keys is random.
func (b *Buffer) Each(visit func(values [][]byte)) error {
	var data []byte
	for _, p := range b.partitions[:] {
		data = data[:0]
		for _, e := range p.spilled {
			start := len(data)
			data = append(data, make([]byte, e.size)...)
			if _, err := b.file.ReadAt(data[start:], e.offset); err != nil {
				return fmt.Errorf("reading a temporary file: %w", err)
			}
		}
		data = append(data, p.recent...)
		b.visitPartition(data, visit)
	}
	return nil
}

func (b *Buffer) visitPartition(data []byte, visit func(values [][]byte)) {
	type record struct {
		hash   uint64
		offset int
	}
	var records []record
	for rest := data; len(rest) > 0; {
		key, afterKey := cutField(rest)
		records = append(records, record{maphash.Bytes(b.seed, key), len(data) - len(rest)})
		_, rest = cutField(afterKey)
	}

	compareKeys := func(x, y record) int {
		if x.hash != y.hash {
			return cmp.Compare(x.hash, y.hash)
		}
		keyX, _ := cutField(data[x.offset:])
		keyY, _ := cutField(data[y.offset:])
		return bytes.Compare(keyX, keyY)
	}
	slices.SortFunc(records, func(x, y record) int { return cmp.Or(compareKeys(x, y), x.offset-y.offset) })

	var values [][]byte
	for i, r := range records {
		_, afterKey := cutField(data[r.offset:])
		value, _ := cutField(afterKey)
		values = append(values, value)
		if i+1 == len(records) || compareKeys(r, records[i+1]) != 0 {
			visit(values)
			values = values[:0]
		}
	}
}

// Close removes the temporary file.
func (b *Buffer) Close() error {
	if b.file == nil {
		return nil
	}
	return b.file.Close()
}
