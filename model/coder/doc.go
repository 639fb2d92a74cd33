// Package coder serializes Go values. It defines the only encoding of the elements, keys and state that are
// checkpointed, evicted or sent, and is independent of pipelines.
//
// A type is compiled once, by reflection, into closures over field offsets when [For] or [ForKey] is first called.
// Encoding and decoding then use no reflection, except for the two cases described under Cost.
//
// # Invariants
//
//   - Encoding is deterministic: equal values encode to the same bytes in every process, regardless of map order.
//   - An encoding is self-delimiting, so values may be concatenated.
//   - A decoded value shares no memory with the input or with the variable's old value.
//   - Decoding corrupt input returns an error or an arbitrary value, and never panics. An encoded length that
//     exceeds the input size causes almost no allocation.
//   - The encodings below are stable. A change would require a new version of the schema text.
//
// # Encodings
//
//	bool                  one byte, 0 or 1
//	int8 … int64, int     zigzag varint
//	uint8 … uint64, uint  varint
//	float32, float64      4 or 8 bytes, little endian, the exact bits
//	complex64, complex128 two floats
//	string                length as a varint, then the bytes
//	[]byte                0 if nil, else length+1 as a varint, then the bytes
//	[N]byte               the N bytes
//	[N]T                  N elements
//	[]T                   0 if nil, else length+1, then the elements
//	map[K]V               0 if nil, else length+1, then keys with their values,
//	                      in the byte order of the encoded entries
//	struct                its fields in the order of declaration, exported or not,
//	                      embedded or not; fields named _ are omitted
//	*T                    0 if nil, else 1 and the value
//	time.Time             seconds since the Unix epoch (zigzag varint), nanoseconds
//	                      (varint), zone offset in seconds (zigzag varint)
//	binary marshaler      length, then the marshaled bytes
//	protobuf message      0 if nil, else length+1, then its deterministic encoding
//
// int and uint are stored as int64 and uint64. A time keeps its instant and zone offset, but not the zone name, the
// identity of its Location or the monotonic clock reading. A value shared by two pointers is written twice.
//
// # Self-marshaling types
//
// A type is encoded by its own methods if its pointer has UnmarshalBinary and either AppendBinary, which is preferred,
// or MarshalBinary. A type that can only marshal or only unmarshal is encoded by its structure instead. A struct that
// embeds a protobuf message or a type with these methods is also encoded by its structure, even if the struct declares
// its own methods. The reason is that promoted methods would silently omit the other fields, and reflection cannot
// distinguish them from declared methods. To use the struct's own methods, name the field instead of embedding it.
//
// Generated protobuf messages are encoded through their pointer. Their deterministic encoding is stable within one
// version of the protobuf library, and readable by all versions.
//
// # Keys
//
// [ForKey] guarantees that two keys have the same encoding if and only if they are equal by ==. It therefore rejects
// floats, pointers, times and non-comparable types. It encodes structs and arrays structurally even if they are
// self-marshaling: a UUID type is its sixteen bytes. Comparable self-marshaling types that cannot be encoded
// structurally, such as [net/netip.Addr], use their methods, which must write exactly what == compares. A type that
// contains a plain pointer is still rejected, because == compares the address while the methods would write the
// pointee.
//
// Map keys inside a value follow the same rules, except that floats are allowed.
//
// # Migration
//
// [Coder.From] reads values stored under an older schema. At any depth, new fields are zero, removed fields are
// skipped and numbers may be widened. Any other change is rejected before decoding, as is a struct that shares no
// field with the stored one. Keys cannot be migrated, because their bytes and hashes are their identity. Map keys
// inside a value may be widened and gain fields, but must not lose any.
//
// # Renamed fields
//
// A tag maps a field to its former names, newest first:
//
//	Sum int64 `millrace:"was=Total,N"`
//
// Without the tag, a rename is a removal plus an addition; [Losses] lists both. A former name takes precedence over the
// field's current name, so two fields may swap names and a new field may reuse an old name. The schema records the tag,
// so the rename is not applied to values that were stored after the tag was added. Tags do not affect encodings or
// hashes. [For] rejects a tag that is misspelled, names its own field, or repeats a name from another tag of the
// struct. It ignores unrelated tags.
//
// # Cost
//
// Encoding a struct of numbers and strings does not allocate; decoding allocates only the value's own memory. Maps
// from string, int, int64 or uint64 to string, bool, int, int64, float64, []byte or struct{} have specialized code.
// Other maps use reflection with pooled scratch space, at a few tens of nanoseconds more per entry. Self-marshaling
// types are called through an interface. Migration costs the same as decoding, except that all maps with a changed
// type use reflection.
package coder
