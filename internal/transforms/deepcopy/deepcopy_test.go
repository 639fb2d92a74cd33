package deepcopy

import (
	"math/big"
	"net/netip"
	"net/url"
	"reflect"
	"testing"
	"time"
	"unsafe"
)

type list struct {
	N    int
	Next *list
}

type sample struct {
	time.Time
	Address netip.Addr
	Link    *url.URL
	total   *big.Int
	Counts  map[string][]int
	Pair    [2][]*int
	List    *list
	Nil     []int
}

var zone = time.FixedZone("named", 3600)

func newSample() sample {
	return sample{
		Time:    time.Date(2024, 2, 29, 0, 0, 0, 0, zone),
		Address: netip.MustParseAddr("127.0.0.1"),
		Link:    &url.URL{Path: "/a"},
		total:   big.NewInt(7),
		Counts:  map[string][]int{"a": {1}, "b": {}},
		Pair:    [2][]*int{1: {new(1)}},
		List:    &list{1, &list{2, &list{N: 3}}},
	}
}

func TestACopyIsEqualAndIndependent(t *testing.T) {
	original := newSample()
	s := original
	For(reflect.TypeFor[sample]()).Detach(unsafe.Pointer(&s))
	if !reflect.DeepEqual(s, original) || s.Address != original.Address || s.Location() != zone {
		t.Fatalf("got %#v, want %#v", s, original)
	}

	s.Link.Path = "/b"
	s.total.SetInt64(8)
	s.Counts["a"][0]++
	*s.Pair[1][0]++
	s.List.Next.Next.N++
	if !reflect.DeepEqual(original, newSample()) {
		t.Errorf("the original has become %#v", original)
	}
}

func TestOnlyAssignedPartsAreCopied(t *testing.T) {
	a, b := newSample(), newSample()
	own := a.List
	a.total = b.total
	For(reflect.TypeFor[sample]()).DetachFrom(unsafe.Pointer(&a), unsafe.Pointer(&b))
	if a.total == b.total || a.List != own {
		t.Errorf("the assigned field is shared: %t; another field was copied: %t", a.total == b.total, a.List != own)
	}
}

func TestPlainValuesNeedNoCopier(t *testing.T) {
	type plain struct {
		Name    string
		At      time.Time
		Address netip.Addr
	}
	if c := For(reflect.TypeFor[plain]()); c != nil {
		t.Errorf("got %d parts", len(c))
	}
}
