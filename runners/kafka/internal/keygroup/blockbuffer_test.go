package keygroup

import (
	"bytes"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/runners/kafka/internal/changelog"
)

func TestTheLogGetsEachWaitingBlockOnce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var w blockBuffer
		var log []byte
		var want [][]byte
		for i := range rapid.IntRange(0, 20).Draw(t, "blocks") {
			body := bytes.Repeat([]byte{byte(i)}, rapid.SampledFrom([]int{1, 100, 5000, maxBufferChunkBytes + 1}).Draw(t, "size"))
			w.add(7, frame{stage: 3, body: body})
			want = append(want, append([]byte{0, 0, 0, 0, 0, 0, 0, 7, 0, 3}, body...))
			then := rapid.SampledFrom([]string{"nothing", "nothing", "a cut", "a move"}).Draw(t, "then")
			if then != "nothing" {
				log = append(log, slices.Concat(w.takeUnloggedBytes()...)...)
			}
			if then == "a move" {
				w = restoreBlockBuffer(bytes.Clone(log))
			}
		}
		log = append(log, slices.Concat(w.takeUnloggedBytes()...)...)
		if w.size != len(log) {
			t.Errorf("%d bytes wait, and the log has %d", w.size, len(log))
		}
		for where, pieces := range map[string][][]byte{"the log": {log}, "memory": w.chunks} {
			if got := blocksIn(pieces); !slices.EqualFunc(got, want, bytes.Equal) {
				t.Errorf("%s has %d blocks, which are not the %d that came", where, len(got), len(want))
			}
		}
	})
}

func blocksIn(pieces [][]byte) (list [][]byte) {
	for _, rest := range pieces {
		for len(rest) > 0 {
			var b []byte
			b, rest, _ = changelog.DecodeLengthPrefixed(rest)
			list = append(list, b)
		}
	}
	return list
}
