package keygroup

import "encoding/binary"

// waiting has the blocks of a spool. Each has its length, the fingerprint of its version and its stage in front.
// They are in pieces, so that none is copied when more come. No block goes on in another piece.
type waiting struct {
	pieces       [][]byte
	size, logged int // in bytes: all, and what the log has
}

// largestPiece bounds the room that a piece has for later blocks.
const largestPiece = 256 << 10

// waitingOf returns the blocks that a log has.
func waitingOf(saved []byte) waiting { return waiting{[][]byte{saved}, len(saved), len(saved)} }

func (w *waiting) add(fingerprint uint64, f frame) {
	most := binary.MaxVarintLen64 + 8 + 2 + len(f.body)
	if n := len(w.pieces); n == 0 || cap(w.pieces[n-1])-len(w.pieces[n-1]) < most {
		w.pieces = append(w.pieces, make([]byte, 0, max(most, min(w.size, largestPiece))))
	}
	last := &w.pieces[len(w.pieces)-1]
	b := binary.BigEndian.AppendUint64(binary.AppendUvarint(*last, uint64(8+2+len(f.body))), fingerprint)
	b = append(binary.BigEndian.AppendUint16(b, uint16(f.stage)), f.body...)
	w.size, *last = w.size+len(b)-len(*last), b
}

// unlogged returns what the log does not have, and notes that it has that now.
func (w *waiting) unlogged() (pieces [][]byte) {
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
