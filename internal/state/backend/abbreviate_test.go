package backend

import (
	"bytes"
	"encoding/binary"
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/model"
)

func TestAnAbbreviatedValueExpandsToItself(t *testing.T) {
	times := rapid.SampledFrom([]model.Timestamp{0, 7, 1_700_000_000_000_000, Never, model.MinTimestamp, model.MaxTimestamp, model.GlobalWindow.End})
	rapid.Check(t, func(t *rapid.T) {
		due := DueTimes(rapid.SliceOfN(times, 3, 3).Draw(t, "due"))
		var value []byte
		for _, at := range rapid.SliceOfN(times, 5, 20).Draw(t, "times") {
			value = binary.AppendVarint(value, int64(at))
			value = append(value, bytes.Repeat([]byte{rapid.Byte().Draw(t, "byte")}, rapid.IntRange(0, 40).Draw(t, "count"))...)
		}
		if got := appendExpanded(nil, appendAbbreviated(nil, value, due), due); !bytes.Equal(got, value) {
			t.Fatalf("got %x, want %x", got, value)
		}
	})
}
