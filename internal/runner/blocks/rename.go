package blocks

import (
	"encoding/binary"
	"slices"
	"strings"
)

// This file renames the state of a stage.

// withName returns a copy of the state identity with a new stage name, and a map from old to new state cell IDs.
func (id logIdentity) withName(name string) (*logIdentity, map[uint32]uint32) {
	oldCells, ids := id.Cells, map[uint32]uint32{}
	id.Cells = map[string][]string{}
	for cell, schemas := range oldCells {
		now := name + strings.TrimPrefix(cell, id.Stage)
		id.Cells[now], ids[cellID(cell)] = schemas, cellID(now)
	}
	id.Stage, id.Alike = name, nil
	return &id, ids
}

// RenameIdentity rewrites an encoded state identity (see [Compatibility]) for a stage that was renamed to name.
func RenameIdentity(savedIdentity []byte, name string) ([]byte, error) {
	identity, err := decodeIdentity(savedIdentity)
	if err != nil {
		return nil, err
	}
	identity, _ = identity.withName(name)
	return identity.encode(), nil
}

// RenameLog rewrites a task's log for a renamed stage. The result replaces the whole log.
func RenameLog(log [][]byte, name string) ([]byte, error) {
	saved, err := replayLog(log...)
	if err != nil || saved.savedIdentity == nil {
		return slices.Concat(log...), err
	}
	identity, ids := saved.savedIdentity.withName(name)
	b := appendIdentity(appendTimes(nil, saved.times), identity.encode(), nil)
	var key []byte
	for _, e := range saved.entries {
		if len(e.key) < 4 {
			return nil, errCorruptLog
		}
		key = append(binary.BigEndian.AppendUint32(key[:0], ids[binary.BigEndian.Uint32(e.key)]), e.key[4:]...)
		b = appendLengthPrefixed(appendLengthPrefixed(append(b, opPut), key), e.value)
	}
	return appendLengthPrefixed(nil, b), nil
}
