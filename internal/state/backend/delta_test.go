package backend

import (
	"bytes"
	"encoding/binary"
	"math"
	"testing"

	"pgregory.net/rapid"
)

// savedValue returns random bytes that resemble a saved value: a mix of arbitrary bytes and varints that are small,
// close together or unset.
func savedValue(t *rapid.T, label string) (b []byte) {
	for _, kind := range rapid.SliceOfN(rapid.IntRange(0, 5), 0, 12).Draw(t, label) {
		switch kind {
		case 0:
			b = append(b, make([]byte, rapid.IntRange(0, 300).Draw(t, "zeros"))...)
		case 1:
			b = binary.AppendVarint(b, math.MaxInt64)
		case 2:
			b = append(b, rapid.SliceOfN(rapid.SampledFrom([]byte{0, 1, 'a', 0x80, 0x81, 0xFF}), 0, 14).Draw(t, "bytes")...)
		default:
			b = binary.AppendVarint(b, 1<<50+rapid.Int64Range(-2, 2).Draw(t, "time"))
		}
	}
	return b
}

func TestDeltaEncodingRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var known deltaStepListCache
		for n := range rapid.SampledFrom([]byte{0, firstCachedStepListCode - 3}).Draw(t, "shapes") {
			known.appendSteps(nil, []byte{n, 1})
		}
		for range 20 {
			head, tail := savedValue(t, "head"), savedValue(t, "tail")
			p := deltaBase(bytes.Join([][]byte{head, savedValue(t, "pattern"), tail}, nil))
			value := bytes.Join([][]byte{head, savedValue(t, "value"), tail}, nil)
			shift := rapid.SampledFrom([]uint64{0, 2, math.MaxUint64 - 1, 1 << 63}).Draw(t, "shift")
			difference := p.appendDelta([]byte{7}, value, shift, &known)[1:]
			if got := p.appendValue([]byte{7}, difference, shift, &known)[1:]; !bytes.Equal(got, value) || len(difference) > len(value)+3 {
				t.Fatalf("%x was decoded as %x, from %x", value, got, difference)
			}
		}
	})
}

func TestTimesRelativeToTheDueTimeTakeOneByte(t *testing.T) {
	session := func(start int64) (b []byte) {
		for _, field := range []int64{start, start + 2e6, 0, 1, math.MaxInt64, start + 2e6, math.MaxInt64} {
			b = binary.AppendVarint(b, field)
		}
		return b
	}
	const start, later = 1_800_000_000_000_000, 3_600_000_000
	if difference := deltaBase(session(start)).appendDelta(nil, session(start+later), 2*later, new(deltaStepListCache)); len(difference) != 1 {
		t.Errorf("a delta of three timestamps takes %d bytes", len(difference))
	}
}
