package inspect

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// This file converts the contents of state cells, as encoded by package state, to JSON.

// A cellItem is a value, list element or map entry in a cell.
type cellItem struct {
	Timestamp *model.Timestamp `json:"timestamp,omitempty"`
	Key       json.RawMessage  `json:"key,omitempty"`
	Value     json.RawMessage  `json:"value,omitempty"`
	Values    []*cellItem      `json:"values,omitempty"`
	Expires   *model.Timestamp `json:"expires,omitempty"`
}

// MarshalJSON encodes the item as an object, or as its bare value if it has no timestamp, key or expiry.
func (i *cellItem) MarshalJSON() ([]byte, error) {
	if i.Timestamp == nil && i.Key == nil && i.Expires == nil {
		return i.Value, nil
	}
	type fields cellItem
	return marshal((*fields)(i))
}

// A cellDecoder accumulates the items of a cell. Removed map entries are nil, because later chunks refer to entries by
// position.
type cellDecoder struct {
	Cell
	items []*cellItem
}

func (c Cell) toJSON() (json.RawMessage, error) {
	d, r := cellDecoder{Cell: c}, reader{}
	if c.Whole != nil {
		r.readNested(c.Whole, func(r *reader) { d.decode(r, false) })
	}
	for _, chunk := range c.Pieces {
		r.readNested(chunk, func(r *reader) { d.decode(r, true) })
	}
	if r.err != nil {
		return nil, fmt.Errorf("the %s %q: %w", c.Kind, c.Name, r.err)
	}
	if c.hasKind(binding.KindValue) || c.hasKind(binding.KindCombining) {
		return marshal(d.items[0])
	}
	return marshal(append([]*cellItem{}, slices.DeleteFunc(d.items, func(i *cellItem) bool { return i == nil })...))
}

func (c Cell) hasKind(k binding.Kind) bool { return c.Kind == k.String() }

// hasEncodedRows reports whether the cell stores user values as bytes; see [binding.EmbeddedType].
func (c Cell) hasEncodedRows() bool {
	return slices.ContainsFunc(c.Types, func(t binding.TypeSpec) bool { return t.Role == "row0" })
}

func (d *cellDecoder) decode(r *reader, isChunk bool) {
	switch {
	case d.hasKind(binding.KindValue):
		d.items = []*cellItem{d.readValue(r, "value")}
	case d.hasKind(binding.KindCombining):
		d.items = []*cellItem{d.readValue(r, "accumulator")}
	case d.hasKind(binding.KindBag):
		d.items = append(d.items, d.readBag(r)...)
	case d.hasKind(binding.KindOrderedList):
		d.readOrderedList(r, isChunk)
	case d.hasKind(binding.KindMap), d.hasKind(binding.KindSet), d.hasKind(binding.KindMultimap):
		d.readMapEntries(r, isChunk)
	default:
		r.fail(errors.New("unknown kind of state cell"))
	}
}

func (d *cellDecoder) read(r *reader, role string) json.RawMessage {
	var s *coder.Schema
	if i := slices.IndexFunc(d.Types, func(t binding.TypeSpec) bool { return t.Role == role }); i >= 0 {
		s = d.Types[i].Schema
	}
	return r.readEncodedValue(s, d.Version).JSON
}

func (d *cellDecoder) readExpiry(r *reader) *model.Timestamp {
	if !d.Expires {
		return nil
	}
	return new(r.time())
}

func (d *cellDecoder) readValue(r *reader, role string) *cellItem {
	return &cellItem{Expires: d.readExpiry(r), Value: d.read(r, role)}
}

func (d *cellDecoder) readBag(r *reader) (items []*cellItem) {
	for n := r.uint(); n > 0 && r.err == nil; n-- {
		items = append(items, d.readValue(r, "value"))
	}
	return items
}

// readOrderedList reads a list, or a chunk that replaces a span of time.
func (d *cellDecoder) readOrderedList(r *reader, isChunk bool) {
	search := func(t model.Timestamp) int {
		return sort.Search(len(d.items), func(i int) bool { return *d.items[i].Timestamp >= t })
	}
	from, to := 0, 0
	if isChunk {
		from = search(r.time())
		to = max(from, search(r.time()))
	}
	var items []*cellItem
	for n := r.uint(); n > 0 && r.err == nil; n-- {
		at := r.time()
		i := d.readValue(r, "value")
		i.Timestamp, items = &at, append(items, i)
	}
	d.items = slices.Replace(d.items, from, to, items...)
}

// readMapEntries reads a map, set or multimap, or a chunk that replaces a range of positions.
func (d *cellDecoder) readMapEntries(r *reader, isChunk bool) {
	var at uint64
	if isChunk {
		if at = r.uint(); at > uint64(len(d.items)) {
			r.fail(errCorruptJournal)
		}
	}
	for n := r.uint(); n > 0 && r.err == nil; n, at = n-1, at+1 {
		var i *cellItem
		switch {
		case isChunk && r.uint() == 0: // removed
		case d.hasKind(binding.KindSet):
			i = d.readValue(r, "value")
		case d.hasKind(binding.KindMap):
			i = &cellItem{Expires: d.readExpiry(r), Key: d.read(r, "key"), Value: d.read(r, "value")}
		default:
			i = &cellItem{Key: d.read(r, "key"), Values: d.readBag(r)}
		}
		if at == uint64(len(d.items)) {
			d.items = append(d.items, nil)
		}
		d.items[at] = i
	}
}
