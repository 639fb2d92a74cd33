package blocks

import (
	"bytes"
	"encoding/binary"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/model"
)

// Replaying a log gives the same entries as applying the changes to a map.
func TestLogReplayMatchesAMap(t *testing.T) {
	key := rapid.StringMatching(`[a-d]{1,3}`)
	rapid.Check(t, func(t *rapid.T) {
		want := map[string]string{}
		var log []byte
		for n := range rapid.IntRange(0, 6).Draw(t, "bundles") {
			at := TaskTimes{model.Timestamp(n), 2, 3}
			b := appendTimes(nil, at)
			for range rapid.IntRange(0, 2).Draw(t, "ranges") {
				start, end := key.Draw(t, "start"), key.Draw(t, "end")
				if start >= end {
					continue
				}
				b = appendLengthPrefixed(appendLengthPrefixed(append(b, opDeleteRange), []byte(start)), []byte(end))
				maps.DeleteFunc(want, func(k, _ string) bool { return start <= k && k < end })
			}
			for range rapid.IntRange(0, 3).Draw(t, "removed") {
				k := key.Draw(t, "key")
				b = appendLengthPrefixed(append(b, opDelete), []byte(k))
				delete(want, k)
			}
			for i := range rapid.IntRange(0, 5).Draw(t, "set") {
				k, v := key.Draw(t, "key"), string(rune('0'+n))+string(rune('0'+i))
				b = appendLengthPrefixed(appendLengthPrefixed(append(b, opPut), []byte(k)), []byte(v))
				want[k] = v
			}
			log = appendLengthPrefixed(log, b)
			s, err := replayLog(log)
			if err != nil {
				t.Fatal(err)
			}
			if s.times != at {
				t.Fatalf("the times are %v, want %v", s.times, at)
			}
			got, keys := map[string]string{}, []string{}
			for _, e := range s.entries {
				got[string(e.key)] = string(e.value)
				keys = append(keys, string(e.key))
			}
			if !maps.Equal(got, want) || !slices.IsSorted(keys) {
				t.Fatalf("the log has %v, want %v", got, want)
			}
		}
	})
}

// A corrupt log causes an error, never a panic.
func FuzzLog(f *testing.F) {
	b := appendLengthPrefixed(appendLengthPrefixed(append(appendTimes(nil, TaskTimes{1, 2, 3}), opPut), []byte("key")), []byte("value"))
	f.Add(appendLengthPrefixed(nil, b))
	f.Add([]byte{3, 0, 0})
	f.Fuzz(func(t *testing.T, log []byte) {
		if s, err := replayLog(log); err == nil && !slices.IsSortedFunc(s.entries, func(a, b logKeyValue) int { return bytes.Compare(a.key, b.key) }) {
			t.Error("the entries are not in order")
		}
	})
}

// A state cell that one version of the pipeline removed starts empty when a later version adds it again.
func TestDroppedStateDoesNotReappear(t *testing.T) {
	key := func(cell string) []byte { return append(binary.BigEndian.AppendUint32(nil, cellID(cell)), 'k') }
	first := appendTimes(nil, initialTaskTimes)
	for _, cell := range []string{"kept", "dropped"} {
		first = appendLengthPrefixed(appendLengthPrefixed(append(first, opPut), key(cell)), []byte("v"))
	}
	of := logIdentity{Stage: "sums"}
	second := appendIdentity(appendTimes(nil, initialTaskTimes), of.encode(), []string{"dropped"})
	s, err := replayLog(appendLengthPrefixed(appendLengthPrefixed(nil, first), second))
	if err != nil || len(s.entries) != 1 || !bytes.Equal(s.entries[0].key, key("kept")) || s.savedIdentity.Stage != "sums" {
		t.Errorf("got %+v, %v", s, err)
	}
}
