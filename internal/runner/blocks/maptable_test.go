package blocks_test

import (
	"bytes"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/state/backend"
)

// A mapTable is a [blocks.SpillTable] for a task that runs one bundle, and so needs no separate overlay.
type mapTable map[string][]byte

func (mapTable) DiscardOverlay() {}

func (m mapTable) Set(key, value []byte) error {
	m[string(key)] = bytes.Clone(value)
	return nil
}

func (m mapTable) Delete(key []byte) error {
	delete(m, string(key))
	return nil
}

func (m mapTable) DeleteRange(start, end []byte) error {
	maps.DeleteFunc(m, func(key string, _ []byte) bool { return key >= string(start) && key < string(end) })
	return nil
}

func (m mapTable) Get(key, dst []byte) (value []byte, found bool, err error) {
	value, found = m[string(key)]
	return append(dst, value...), found, nil
}

func (m mapTable) Iterate(start, end []byte) backend.Entries {
	keys := slices.Sorted(maps.Keys(m))
	keys = slices.DeleteFunc(keys, func(key string) bool { return key < string(start) || key >= string(end) })
	return &mapEntries{table: maps.Clone(m), keys: keys, at: -1}
}

type mapEntries struct {
	table mapTable
	keys  []string
	at    int
}

func (e *mapEntries) Next() bool {
	e.at++
	return e.at < len(e.keys)
}

func (e *mapEntries) Key() []byte   { return []byte(e.keys[e.at]) }
func (e *mapEntries) Value() []byte { return e.table[e.keys[e.at]] }
func (e *mapEntries) Close() error  { return nil }

func (e *mapEntries) Seek(key []byte) bool {
	e.at, _ = slices.BinarySearch(e.keys, string(key))
	return e.at < len(e.keys)
}
