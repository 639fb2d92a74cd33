package distributed

import (
	"fmt"
	"math/bits"
	"testing"

	"github.com/millrace/millrace/internal/runner/fnapi"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
)

// flinkGroup returns Flink's key group of an encoded key, as KeyGroupRangeAssignment.assignToKeyGroup does for a
// ByteBuffer. The steps are those of ByteBuffer.hashCode and MathUtils.murmurHash.
func flinkGroup(key []byte, groups int) int {
	code := int32(1)
	for i := len(key) - 1; i >= 0; i-- {
		code = 31*code + int32(int8(key[i]))
	}
	h := uint32(code) * 0xcc9e2d51
	h = bits.RotateLeft32(h, 15) * 0x1b873593
	h = bits.RotateLeft32(h, 13)*5 + 0xe6546b64
	h ^= 4
	h ^= h >> 16
	h *= 0x85ebca6b
	h ^= h >> 13
	h *= 0xc2b2ae35
	h ^= h >> 16
	hash := int32(h)
	if hash < 0 {
		hash = max(-hash, 0) // negating MinInt32 overflows, so it maps to 0
	}
	return int(hash) % groups
}

// flinkGroups returns Flink's default number of key groups for the given parallelism.
func flinkGroups(tasks int) int {
	return min(max(1<<bits.Len(uint(tasks+tasks/2-1)), 128), 1<<15)
}

// maxKeysPerTask returns the largest number of keys assigned to any one task.
func maxKeysPerTask(keys [][]byte, tasks, groups int) (most int) {
	counts := make([]int, tasks)
	for _, key := range keys {
		task := flinkGroup(key, groups) * tasks / groups
		counts[task]++
		most = max(most, counts[task])
	}
	return most
}

// divideRoundingUp returns a divided by b, rounded up.
func divideRoundingUp(a, b int) int { return (a + b - 1) / b }

// These are the results of Flink 1.19 for keys as Beam 2.62 encodes them.
func TestFlinksHash(t *testing.T) {
	for key, want := range map[string]int{"\x02\x00\x00": 13, "\x02\x00\x07": 54, "\x02\x00\x1f": 14, "\x02\x01\xff": 2, "\x09\x00\x05\x01\x02\x03\x04\x05\x06\x1e": 61, "\x03\x80\x90\xfe": 15} {
		if got := flinkGroup([]byte(key), 128); got != want {
			t.Errorf("the key %x is in group %d, want %d", key, got, want)
		}
	}
}

// The busiest task limits a stage's throughput, so keys must be spread evenly.
func TestKeyGroupsAreSpreadOverFlinksTasks(t *testing.T) {
	for _, n := range []int{1, 2, 3, 8, 20, 32, 64, 100, 128, 200, 256, 1000, 1024} {
		keys := evenlySpreadKeys(n)
		for tasks := 1; tasks <= n; tasks++ {
			groups := flinkGroups(tasks)
			even := divideRoundingUp(n, tasks)
			if n > groups { // tasks own whole Flink key groups, each of which has several keys
				even = divideRoundingUp(n, groups) * divideRoundingUp(groups, tasks)
			}
			if n&(n-1) != 0 {
				even += 2 // the spread is less even if n is not a power of two
			}
			if most := maxKeysPerTask(keys, tasks, groups); most > even {
				t.Errorf("with %d keys and %d tasks, one task has %d keys, want at most %d", n, tasks, most, even)
			}
		}
	}
}

func TestKeysEncodeTheirKeyGroups(t *testing.T) {
	for g, key := range evenlySpreadKeys(maxKeyGroups) {
		for _, encoded := range [][]byte{key, fnapi.AppendBytes(nil, unsaltedKey(g))} {
			bare, _, err := fnapi.CutBytes(encoded)
			if err != nil {
				t.Fatal(err)
			}
			if got, err := keyGroupOf(bare); got != g || err != nil {
				t.Fatalf("key %x maps to group %d, %v; want %d", encoded, got, err, g)
			}
		}
	}
}

// Savepoints of older versions use unsalted keys. Jobs restored from them must keep using unsalted keys, or a key
// group's state would be split between two keys.
func TestJobsKeepTheKindOfTheirKeys(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it simulates many bundles")
	for i, s := range stories {
		t.Run(s.name, func(t *testing.T) {
			for _, s.plain = range []bool{true, false} {
				bags := s.check(t, uint64(i)).Engine.Bags()
				if len(bags) == 0 {
					t.Error("the job has no state")
				}
				for _, bag := range bags {
					if hasUnsaltedKey([]byte(bag.Key)) != s.plain {
						t.Errorf("unsalted keys=%v: %s has state for key %x", s.plain, bag.Transform, bag.Key)
					}
				}
			}
		})
	}
}

// Flink assigns the splits of a bounded source to tasks by the hash of the encoded split.
func TestSplitsAreSpreadOverFlinksTasks(t *testing.T) {
	var elements [][]byte
	for i := range 32 {
		name := fnapi.AppendBytes(sourceIdentity{&model.Node{Name: "Read"}, "files"}.appendPrefix(nil), fmt.Append(nil, "part-", i))
		elements = append(elements, fnapi.AppendBytes(nil, appendSalt(append(name, saltSize), targetFlinkKeyHash(i))))
	}
	for tasks := 1; tasks <= 32; tasks++ {
		if most := maxKeysPerTask(elements, tasks, 128); most > divideRoundingUp(32, tasks) {
			t.Errorf("with 32 splits and %d tasks, one task has %d splits", tasks, most)
		}
	}
}
