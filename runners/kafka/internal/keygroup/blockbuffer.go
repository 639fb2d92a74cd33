package keygroup

import "encoding/binary"

// A blockBuffer holds the blocks of a sinkBuffer, each prefixed with its length, version fingerprint and stage. It grows
// in chunks, so that appending never copies. A block never spans chunks.
type blockBuffer struct {
	pieces       [][]byte
	size, logged int // total bytes, and bytes already in the changelog
}

// maxPieceBytes bounds the spare capacity of a chunk.
const maxPieceBytes = 256 << 10

// restoreBlockBuffer returns a buffer with the blocks from a changelog.
func restoreBlockBuffer(saved []byte) blockBuffer {
	return blockBuffer{[][]byte{saved}, len(saved), len(saved)}
}

func (w *blockBuffer) add(fingerprint uint64, f frame) {
	most := binary.MaxVarintLen64 + 8 + 2 + len(f.body)
	if n := len(w.pieces); n == 0 || cap(w.pieces[n-1])-len(w.pieces[n-1]) < most {
		w.pieces = append(w.pieces, make([]byte, 0, max(most, min(w.size, maxPieceBytes))))
	}
	last := &w.pieces[len(w.pieces)-1]
	b := binary.BigEndian.AppendUint64(binary.AppendUvarint(*last, uint64(8+2+len(f.body))), fingerprint)
	b = append(binary.BigEndian.AppendUint16(b, uint16(f.stage)), f.body...)
	w.size, *last = w.size+len(b)-len(*last), b
}

// takeUnloggedBytes returns the bytes not yet in the changelog, and marks them as logged.
func (w *blockBuffer) takeUnloggedBytes() (pieces [][]byte) {
	skip := w.logged
	for _, p := range w.pieces {
		if skip < len(p) {
			pieces = append(pieces, p[skip:])
		}
		skip = max(0, skip-len(p))
	}
	w.logged = w.size
	return pieces
}
