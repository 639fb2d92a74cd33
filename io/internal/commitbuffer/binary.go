package commitbuffer

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/millrace/millrace/io/internal/stored"
)

// A stored batch is its JSON form without elements, a zero byte, and then each element after its length as a uvarint. JSON
// never contains a zero byte. Versions 1 and 2 are only the JSON form, with the elements.
const (
	batchVersion = 3
	headerEnd    = 0
)

func encodeBatch(batch Batch, elements [][]byte) []byte {
	batch.Version = batchVersion
	batch.Count = len(elements)
	header := stored.Encode(batch)

	size := len(header) + 1
	for _, e := range elements {
		size += 2 + len(e) // most lengths take at most two bytes
	}
	data := make([]byte, 0, size)
	data = append(data, header...)
	data = append(data, headerEnd)
	for _, e := range elements {
		data = binary.AppendUvarint(data, uint64(len(e)))
		data = append(data, e...)
	}
	return data
}

// decodeBatch decodes a batch of any version. The elements may share memory with data.
func decodeBatch(data []byte) (batch Batch, err error) {
	header, rest, _ := bytes.Cut(data, []byte{headerEnd})
	if err := stored.Decode("batch", header, batchVersion, &batch); err != nil {
		return batch, err
	}

	batch.Elements = slices.Grow(batch.Elements, max(0, min(batch.Count, len(rest))))
	for range batch.Count {
		size, n := binary.Uvarint(rest)
		if n <= 0 || size > uint64(len(rest)-n) {
			return batch, stored.CorruptError("batch", header, errors.New("its elements are truncated"))
		}
		end := n + int(size)
		batch.Elements = append(batch.Elements, rest[n:end:end])
		rest = rest[end:]
	}
	if len(rest) > 0 {
		return batch, stored.CorruptError("batch", header, errors.New("trailing data"))
	}
	return batch, nil
}
