package keygroup

import "encoding/binary"

// A blockBuffer holds the blocks (batches of encoded elements) of a sinkBuffer, each prefixed with its length, pipeline
// fingerprint and stage. It grows in chunks, so that appending never copies earlier data. A block never spans chunks.
type blockBuffer struct {
	chunks            [][]byte
	size, loggedBytes int // total bytes, and bytes already in the changelog
}

// maxBufferChunkBytes bounds the spare capacity of a chunk.
const maxBufferChunkBytes = 256 << 10

// restoreBlockBuffer returns a buffer with the blocks from a changelog.
func restoreBlockBuffer(saved []byte) blockBuffer {
	return blockBuffer{[][]byte{saved}, len(saved), len(saved)}
}

func (w *blockBuffer) add(fingerprint uint64, f frame) {
	maxSize := binary.MaxVarintLen64 + 8 + 2 + len(f.body)
	if n := len(w.chunks); n == 0 || cap(w.chunks[n-1])-len(w.chunks[n-1]) < maxSize {
		w.chunks = append(w.chunks, make([]byte, 0, max(maxSize, min(w.size, maxBufferChunkBytes))))
	}
	last := &w.chunks[len(w.chunks)-1]
	b := binary.BigEndian.AppendUint64(binary.AppendUvarint(*last, uint64(8+2+len(f.body))), fingerprint)
	b = append(binary.BigEndian.AppendUint16(b, uint16(f.stage)), f.body...)
	w.size, *last = w.size+len(b)-len(*last), b
}

// takeUnloggedBytes returns the bytes not yet in the changelog, and marks them as logged.
func (w *blockBuffer) takeUnloggedBytes() (chunks [][]byte) {
	skip := w.loggedBytes
	for _, p := range w.chunks {
		if skip < len(p) {
			chunks = append(chunks, p[skip:])
		}
		skip = max(0, skip-len(p))
	}
	w.loggedBytes = w.size
	return chunks
}
