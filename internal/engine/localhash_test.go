package engine

import (
	"strings"
	"testing"
)

// If the hash ignored a byte or the length, ordinary keys would collide and make pre-aggregation quadratic.
func TestLocalStringHashDependsOnEveryByte(t *testing.T) {
	seen := map[uint64]string{}
	for length := range 20 {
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
