package commitbuffer

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/millrace/millrace/io/internal/stored"
)

// The binary form of a batch is its JSON form without elements, a zero byte, and then each element after its length as a
// uvarint. JSON never contains a zero byte.
const (
	binaryBatchVersion = 3
	headerEnd          = 0
)

// minBinaryBytes is the size below which JSON costs too little to give up a form that earlier releases can read.
const minBinaryBytes = 64 << 10

func encodeBinary(schema string, elements [][]byte, elementBytes int) []byte {
	header := stored.Encode(Batch{Version: binaryBatchVersion, Token: rand.Text(), Schema: schema, Count: len(elements)})
	data := make([]byte, 0, len(header)+1+elementBytes+2*len(elements))
	data = append(data, header...)
	data = append(data, headerEnd)
	for _, e := range elements {
		data = binary.AppendUvarint(data, uint64(len(e)))
		data = append(data, e...)
	}
	return data
}

// decodeBatch decodes either form. The elements may share memory with data.
func decodeBatch(data []byte) (batch Batch, err error) {
	header, rest, _ := bytes.Cut(data, []byte{headerEnd})
	if err := stored.Decode("batch", header, binaryBatchVersion, &batch); err != nil {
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
