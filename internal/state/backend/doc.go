// Package backend is the state backend of the engine's operators. It maps keys to entry numbers, tracks dirty
// entries for incremental checkpoints, saves and loads them, and spills state that exceeds the memory budget to a
// [SpillStore].
//
// Generic code is kept to a minimum, because it is instantiated for each user type. Only [Index] and [Slab] are
// generic, and they contain just the code that touches a key or value per element. All other code handles entries by
// number ([Entry]), keys and values through the interfaces [Keys] and [Values], and stored state as bytes.
//
// Invariant: code that modifies an entry first calls [Table.MarkDirty] or [Table.PrepareForUpdate]; code that only reads does not. A
// checkpoint therefore captures the state as of [Store.Freeze] and writes only the entries that changed.
//
// State is addressed by (declaration, window, key group, key). The key group is derived from the key's hash.
package backend
