package backend_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/backend/backendtest"
)

func TestValueTooLargeForTheStoreIsRejected(t *testing.T) {
	defer func(was int) { *backend.MaxValueBytesForTest = was }(*backend.MaxValueBytesForTest)
	*backend.MaxValueBytesForTest = 1 << 22
	d := backendtest.New().Open(1 << 62)
	keys, texts, k := new(backend.Index[int]), backend.NewSlab[string](nil), 7
	c := backend.OpenSpillable(d, backend.Declaration{Name: "texts", Codec: backend.PlainCodec(reflect.TypeFor[string]())}, keys, texts, neverDueListener{}, backend.EntrySize{})
	i, fresh := keys.FindOrInsert(hashOf(k), &k)
	c.PrepareForUpdate(i, fresh)
	*texts.At(i) = strings.Repeat("x", 1<<22)
	d.Freeze()
	if _, err := d.Save(10); err == nil || !strings.Contains(err.Error(), "saving texts of key 7: a single value of 4194309 bytes exceeds the limit of 4194304") {
		t.Fatal(err)
	}
}

func TestWindowValueTooLargeForTheStoreIsRejected(t *testing.T) {
	defer func(was int) { *backend.MaxValueBytesForTest = was }(*backend.MaxValueBytesForTest)
	*backend.MaxValueBytesForTest = 1000
	for name, c := range map[string]struct {
		room int64
		kind backend.ValueKind
	}{"in a checkpoint": {1 << 62, merging}, "in an eviction": {1, readBack}, "in a segment": {1, merging}} {
		l := openLists(backendtest.New().Open(c.room), c.kind)
		l.add(nth(0), 7, make([]int, 1000)...)
		l.store.EvictExcessWindows()
		err := l.store.Failure()
		if err == nil {
			l.store.Freeze()
			_, err = l.store.Save(10)
		}
		if err == nil || !strings.Contains(err.Error(), "saving lists of key 7") || !strings.Contains(err.Error(), "exceeds the limit of 1000") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
