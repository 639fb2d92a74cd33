package aggregation

import (
	"fmt"
	"strings"
	"testing"
)

// If the hash ignored a byte or the length, ordinary keys would collide and make pre-aggregation quadratic.
func TestLocalStringHashDependsOnEveryByte(t *testing.T) {
	seen := map[uint64]string{}
	for length := range 50 {
		zeros := strings.Repeat("0", length)
		keys := []string{zeros}
		for i := range length {
			keys = append(keys, zeros[:i]+"1"+zeros[i+1:])
		}
		for _, key := range keys {
			hash, clone := localStringHash(&key), strings.Clone(key)
			if other, collides := seen[hash]; collides || localStringHash(&clone) != hash {
				t.Errorf("%q has the hash of %q, or a copy of it has a different hash", key, other)
			}
			seen[hash] = key
		}
	}
}

// The hash table uses the low bits, so they must differ between similar keys.
func TestLocalStringHashSpreadsSimilarKeys(t *testing.T) {
	for _, format := range []string{"%d", "shop-%d", "%08d", "%d@example.com", "https://example.com/products/%d/reviews"} {
		const keys = 1 << 12
		slots := map[uint64]bool{}
		for i := range keys {
			key := fmt.Sprintf(format, i)
			slots[localStringHash(&key)%(2*keys)] = true
		}
		if len(slots) < keys*3/4 { // random hashes would use 79 %
			t.Errorf("%d keys of the form %q use only %d slots", keys, format, len(slots))
		}
	}
}
