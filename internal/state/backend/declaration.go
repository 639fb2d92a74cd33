package backend

import (
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// A Declaration describes one named state of an operator.
type Declaration struct {
	// Name is unique in the pipeline. It consists of the transform name and the state name.
	Name string
	// Codec returns the codec for the state's values, or an error if they cannot be encoded.
	Codec func() (ValueCodec, error)
	// Hash, if set, replaces the coder's hash of the key that its argument points to. It is for a [Table] with several
	// entries for each key of the input; see [Store.HashWithinGroup].
	Hash func(key any) uint64
}

// A declaredState holds the name, key prefix and codecs shared by all tables of a Declaration.
type declaredState struct {
	*Store
	name     string
	prefix   []byte
	windowed bool
	keyCoder *coder.Untyped
	hashKey  func(key any) uint64
	codec    ValueCodec
}

// registerState registers decl with the given key type. It returns nil if the state cannot be encoded.
func (d *Store) registerState(decl Declaration, keys reflect.Type) *declaredState {
	keyCoder, err := coder.ForKeyType(keys)
	var codec ValueCodec
	if err == nil {
		codec, err = decl.Codec()
	}
	if err != nil {
		d.recordSaveError(fmt.Errorf("the state %q cannot be saved: %w", decl.Name, err))
		return nil
	}
	id := d.stateIDOf(decl.Name)
	d.stateIDs = append(d.stateIDs, id)
	hashKey := decl.Hash
	if hashKey == nil {
		hashKey = keyCoder.Hash
	}
	return &declaredState{
		Store: d, name: decl.Name, prefix: binary.BigEndian.AppendUint32(nil, id), hashKey: hashKey,
		keyCoder: keyCoder, codec: withSchemaMigration(d, decl.Name, keyCoder.Schema(), codec),
	}
}

// keyType is the type of keys.
func keyType(keys Keys) reflect.Type { return reflect.TypeOf(keys.scratch()).Elem() }

// appendGroupPrefix appends the prefix shared by all stored keys of a window and key group.
func (c *declaredState) appendGroupPrefix(dst []byte, w model.Window, group int) []byte {
	dst = append(dst, c.prefix...)
	if c.windowed {
		dst = binary.BigEndian.AppendUint64(dst, sortableTime(w.End))
		dst = binary.BigEndian.AppendUint64(dst, sortableTime(w.Start))
	}
	return binary.BigEndian.AppendUint16(dst, uint16(group))
}

// appendStoredKey appends the storage key of entry i to the byte buffer of the given Changes, and returns the key's
// position.
func (c *declaredState) appendStoredKey(to *Changes, w model.Window, keys Keys, i Entry) (byteSpan, error) {
	start := to.beginKey()
	to.bytes = c.appendGroupPrefix(to.bytes, w, KeyGroup(keys.slots().hashes[i], c.keyGroupCount))
	var err error
	to.bytes, err = c.keyCoder.Append(to.bytes, keys.Key(i))
	return byteSpan{start, len(to.bytes)}, err
}

// keyGroupBytes is the size of the key group in a saved key.
const keyGroupBytes = 2

// ownsKey reports whether a stored key is in one of the task's key groups. The src argument starts after the state ID
// and the window.
func (c *declaredState) ownsKey(src []byte) (bool, error) {
	if len(src) < keyGroupBytes {
		return false, fmt.Errorf("reading a key of %s: truncated key of %d bytes", c.name, len(src))
	}
	g := int(binary.BigEndian.Uint16(src))
	return g >= c.lo && g < c.hi, nil
}

// decodeStoredKey decodes a stored key into keys.scratch(). The src argument starts after the state ID and the window.
// The boolean result reports whether this task owns the key's key group; if not, the key is not decoded.
func (c *declaredState) decodeStoredKey(src []byte, keys Keys) (hash uint64, owned bool, err error) {
	if owned, err = c.ownsKey(src); err != nil || !owned {
		return 0, false, err
	}
	hash, err = c.decodeKey(src[keyGroupBytes:], keys)
	return hash, true, err
}

// decodeKey decodes an encoded key into keys.scratch() and returns the key's hash.
func (c *declaredState) decodeKey(src []byte, keys Keys) (hash uint64, err error) {
	k := keys.scratch()
	if err = checkConsumed(c.keyCoder.Decode(src, k)); err != nil {
		return 0, fmt.Errorf("reading a key of %s: %w", c.name, err)
	}
	return c.hashKey(k), nil
}

// errTrailingBytes reports extra bytes after an encoded value.
var errTrailingBytes = errors.New("unexpected trailing bytes")

// checkConsumed returns err or, if decoding left bytes unread, errTrailingBytes.
func checkConsumed(rest []byte, err error) error {
	if err == nil && len(rest) > 0 {
		err = errTrailingBytes
	}
	return err
}

// sortableTime maps timestamps to numbers whose big-endian bytes sort in the same order.
func sortableTime(t model.Timestamp) uint64 { return uint64(t) ^ 1<<63 }

func decodeSortableTime(b []byte) model.Timestamp {
	return model.Timestamp(binary.BigEndian.Uint64(b) ^ 1<<63)
}
