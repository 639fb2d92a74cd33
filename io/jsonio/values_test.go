package jsonio

import (
	"testing"

	"pgregory.net/rapid"
)

// A scanner that gets one byte at a time can skip nothing, so it is the reference.
func TestScannerIsIndependentOfChunking(t *testing.T) {
	pieces := rapid.SampledFrom([]string{`"`, `"a"`, `"]"`, `"\""`, `"\\"`, "\"\n\"", `\`, "{", "}", "[", "]", ",", " ", "\n", "1"})
	rapid.Check(t, func(t *rapid.T) {
		b := []byte("{")
		for _, piece := range rapid.SliceOfN(pieces, 4, 30).Draw(t, "pieces") {
			b = append(b, piece...)
		}
		fresh := valueBoundaryScanner{codeUnitBytes: 1, inArray: rapid.Bool().Draw(t, "inArray")}
		scan := func(step int) (s valueBoundaryScanner, end int) {
			s = fresh
			for n, ok := 0, false; n < len(b) && !ok && !s.malformed; {
				n = min(n+step, len(b))
				end, ok = s.findValueEnd(b[:n])
			}
			s.scanOffset = 0
			return s, end
		}
		want, wantEnd := scan(1)
		for step := 2; step <= len(b); step++ {
			if got, end := scan(step); got != want || end != wantEnd {
				t.Fatalf("%q in steps of %d: %+v ends at %d, want %+v at %d", b, step, got, end, want, wantEnd)
			}
		}
	})
}
