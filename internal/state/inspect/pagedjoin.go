package inspect

import (
	"bytes"
	"errors"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/joinpage"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// This file presents the head and the pages of a SQL join's key as one entry, like the key of any other join. Each of its
// Values is preceded by the stored key.

func (s *State) isPagedJoin() bool { return s.Name == joinpage.State }

// Scan is [backend.StoredState.Scan]. For a paged join, from must be nil.
func (s *State) Scan(lo, hi int, from *backend.StoredEntry, sizesOnly bool, visit func(*backend.StoredEntry) error) error {
	if !s.isPagedJoin() {
		return s.StoredState.Scan(lo, hi, from, sizesOnly, visit)
	}
	m := pageMerger{visit: visit}
	if err := s.StoredState.Scan(lo, hi, nil, sizesOnly, m.add); err != nil {
		return err
	}
	return m.flush()
}

// Lookup is [backend.StoredState.Lookup].
func (s *State) Lookup(group int, key []byte, visit func(*backend.StoredEntry) error) error {
	if !s.isPagedJoin() {
		return s.StoredState.Lookup(group, key, visit)
	}

	// The encoded join key is a prefix of the keys of its entries.
	m := pageMerger{visit: visit}
	errOtherKey := errors.New("other key")
	err := s.StoredState.Scan(group, group+1, &backend.StoredEntry{Group: group, Key: key}, false, func(e *backend.StoredEntry) error {
		if !bytes.HasPrefix(e.Key, key) {
			return errOtherKey
		}
		return m.add(e)
	})
	if err != nil && !errors.Is(err, errOtherKey) {
		return err
	}
	return m.flush()
}

// A pageMerger merges the consecutive entries of each join key.
type pageMerger struct {
	visit  func(*backend.StoredEntry) error
	merged *backend.StoredEntry // nil between keys
}

func (m *pageMerger) add(e *backend.StoredEntry) error {
	var joinKey string
	rest, err := stringCoder.Decode(e.Key, &joinKey)
	if err != nil {
		return err
	}
	key := e.Key[:len(e.Key)-len(rest)]
	if m.merged == nil || !bytes.Equal(key, m.merged.Key) {
		if err := m.flush(); err != nil {
			return err
		}
		m.merged = &backend.StoredEntry{Group: e.Group, Key: bytes.Clone(key), Position: e.Position}
	}

	m.merged.Bytes += e.Bytes
	for _, value := range e.Values {
		m.merged.Values = append(m.merged.Values, append(bytes.Clone(e.Key), value...))
	}
	return nil
}

func (m *pageMerger) flush() error {
	e := m.merged
	if e == nil {
		return nil
	}
	m.merged = nil
	return m.visit(e)
}

// joinRows has the fields of the accumulator of other joins.
type joinRows struct{ A, B []string }

var (
	pageKeyCoder, _  = coder.ForKey[joinpage.Key]()
	joinRowsCoder, _ = coder.For[joinRows]()
)

func decodeJoinKey(entries [][]byte) ([]Window, error) {
	var head joinpage.Head
	var pages [2][]byte // concatenated
	for _, entry := range entries {
		var key joinpage.Key
		var value string
		r := reader{src: entry}
		r.advance(pageKeyCoder.Decode(r.src, &key))
		r.byte() // the version of the schema, which never changes
		r.advance(stringCoder.Decode(r.src, &value))
		if key.Entry == 0 {
			r.fail(head.Decode(value))
		} else {
			pages[key.Side()] = append(pages[key.Side()], value...)
		}
		if err := r.expectEOF(); err != nil {
			return nil, err
		}
	}

	var values [2][]string
	for i, side := range head.Sides {
		rows, err := joinpage.AppendRows(nil, string(pages[i])+side.Inline)
		if err != nil || len(rows) != side.Rows {
			return nil, joinpage.ErrCorrupt
		}
		for _, row := range rows {
			values[i] = append(values[i], row.Value)
		}
	}

	encoded, err := joinRowsCoder.Append(nil, &joinRows{values[0], values[1]})
	r := reader{src: encoded, err: err}
	value := r.readEncodedValue(joinRowsCoder.Schema(), 0)
	return []Window{{Bounds: model.GlobalWindow, Panes: head.Latest.Number, Values: []Encoded{value}}}, r.expectEOF()
}
