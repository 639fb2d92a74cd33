package keylookup

import (
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
)

func wantKeys(t *testing.T, c *cache, now model.Timestamp, want string) {
	t.Helper()
	got := ""
	for _, key := range "abcd" {
		if _, ok := c.get(value.Row(key), now); ok {
			got += string(key)
		}
	}
	if got != want {
		t.Errorf("the cache has the keys %q, want %q", got, want)
	}
}

func TestAFullCacheEvictsTheLeastRecentlyUsedKey(t *testing.T) {
	const budget = 2 * (entryOverheadBytes + 1)
	var reported int64
	c := newCache(budget, time.Minute, func(delta int64) { reported += delta })
	c.put(nil, []value.Row{"a", "b"}, 0)
	c.get("a", 0)
	c.put(nil, []value.Row{"c"}, 0)
	wantKeys(t, c, 0, "ac")

	// A key that exceeds the whole budget evicts nothing.
	c.put(map[value.Row][]value.Row{"d": {value.Row(strings.Repeat("x", budget))}}, []value.Row{"d"}, 0)
	wantKeys(t, c, 0, "ac")
	if reported != budget {
		t.Errorf("the cache reports %d bytes, want %d", reported, budget)
	}
}

func TestAKeyExpiresAlsoIfTheClockIsSetBack(t *testing.T) {
	c := newCache(1<<20, time.Minute, func(int64) {})
	start := model.Timestamp(0).Add(time.Hour)
	c.put(nil, []value.Row{"a"}, start)
	wantKeys(t, c, start.Add(59*time.Second), "a")
	wantKeys(t, c, start.Add(time.Minute), "")
	wantKeys(t, c, start.Add(-time.Minute), "")
}
