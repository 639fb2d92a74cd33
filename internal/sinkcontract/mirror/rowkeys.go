package mirror

// A KeyedSink stores rows by a key that it computes itself. transforms.Write fails if different rows share that key.
type KeyedSink interface {
	// RowKeys returns nil if the sink has no key, or is misconfigured. It does no I/O.
	RowKeys() *RowKeys
}

// RowKeys describes the key of a [KeyedSink]. Its functions take a pointer to a row, which for a sink of changes is one
// side of a change.
type RowKeys struct {
	// Destination names the table and its key, as [Describe] does.
	Destination string
	// Append appends the key of a row to dst. Checkpoints store the result.
	Append func(dst []byte, row any) ([]byte, error)
	// IsKVKey is set if the rows are model.KVs that have equal keys in the destination only if their Key fields are equal.
	IsKVKey bool
	// AreDistinct is set if no row is meant to replace another, even in an append-only input.
	AreDistinct bool
	// RequireDistinct, if set, is called for a bounded result. The sink then also fails for keys that only its
	// destination treats as equal.
	RequireDistinct func()
}

// A RowFormatter is a sink that shows a row as its destination would store it. The argument is as for [RowKeys].
type RowFormatter interface{ FormatRow(row any) string }
