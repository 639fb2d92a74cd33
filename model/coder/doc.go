// Package coder turns Go values into bytes and back. Every element, key and piece of state
// passes through it when it is checkpointed, evicted or sent, and no other package decides
// on that form. It knows Go types and nothing of pipelines.
//
// A type is compiled once: reflection walks it when [For] or [ForKey] is first called, and
// leaves a chain of closures over field offsets. Encoding and decoding then run without
// reflection, except for two kinds of type named under Cost.
//
// # Invariants
//
//   - An encoding depends on the value alone: two equal values encode to the same bytes in
//     every process, whatever the order of their maps.
//   - An encoding says where it ends, so values may be written one after another.
//   - A decoded value shares no memory with the input, nor with the variable's old value.
//   - Decoding bytes that no encoder wrote ends in an error or in some value. It does not
//     panic. A length that the input cannot back allocates next to nothing.
//   - The encodings below don't change. A new form would be a new version of the schema's
//     text.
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
//	                      embedded or not; fields named _ are left out
//	*T                    0 if nil, else 1 and the value
//	time.Time             seconds since the Unix epoch (zigzag varint), nanoseconds
//	                      (varint), zone offset in seconds (zigzag varint)
//	binary marshaler      length, then what it wrote
//	protobuf message      0 if nil, else length+1, then its deterministic form
//
// int and uint are stored as int64 and uint64. A time keeps its instant and its
// zone's offset; the zone's name, the identity of its Location and the monotonic
// clock reading are dropped. A value that two pointers share is written twice.
//
// # Types with an encoding of their own
//
// A type is stored through its own methods if its pointer has UnmarshalBinary, and also
// AppendBinary or MarshalBinary. AppendBinary is preferred. A type that can only be
// marshaled, or only unmarshaled, is encoded by its structure. So is a struct that embeds a
// field with such methods, even if it declares its own: methods promoted from one field
// would silently leave out the others, and at run time the two cases look alike. To bring
// the struct's own methods back into use, name the field instead of embedding it. The same
// holds for a struct that embeds a protobuf message.
//
// Generated protobuf messages are stored through their pointer. Their deterministic form is
// stable for one version of the protobuf library; other versions read it all the same.
//
// # Keys
//
// [ForKey] promises more: two keys have the same encoding if and only if Go's == calls them
// equal. So it refuses floats, pointers, times, and whatever is not comparable. It takes
// structs and arrays apart even if they could marshal themselves: a UUID type is its
// sixteen bytes. Some comparable types marshal themselves and cannot be taken apart, such
// as [net/netip.Addr]. They are accepted through their methods, which must then write only
// what == compares; the type has to see to that. A type that holds a plain pointer is
// refused even so: == would compare the address, and the methods would write what is there.
//
// The key of a map inside a value follows the same rules, except that floats are allowed.
//
// # Migration
//
// [Coder.From] reads values that were stored with one schema as another type. New fields
// are zero, and removed ones are skipped, at any depth. A widened number takes the stored
// one. Everything else is refused before anything is read. A struct that has lost all its
// fields is another type. Keys are read with their own encoding only, since their bytes and
// hashes are their identity. The keys of a map inside a value may be widened and get fields,
// but must lose none.
//
// # Renamed fields
//
// A field takes over the stored one that its tag names. Several names go newest first:
//
//	Sum int64 `millrace:"was=Total,N"`
//
// Without the tag, one field is removed and one added; [Losses] lists both. A former name
// goes before a field's own, so two fields may swap names, and a new field may take an old name.
// The schema keeps the tag, so it moves no value that was stored with it. A tag changes no
// encoding and no hash. [For] refuses one that is misspelt, that has the field's own name, or
// that has a name of another tag of the struct. It ignores unrelated tags.
//
// # Cost
//
// Encoding a struct of numbers and strings allocates nothing; decoding allocates
// what the value itself holds. Maps from string, int, int64 or uint64 to string,
// bool, int, int64, float64, []byte or struct{} are walked as the typed maps they
// are. Other maps are walked by reflection with reused scratch space, at some
// tens of nanoseconds more an entry. Types that marshal themselves are called
// through an interface. A migration costs what decoding does, save that all maps
// with a difference in them are walked by reflection.
package coder
