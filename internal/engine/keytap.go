package engine

// NewKeyTap returns a tap for the same input as rows, whose digest covers only the keys of the rows. A row's key is the
// concatenation of the given keys and, for a [model.KV], its own. Without any key, the digest only counts the rows.
func NewKeyTap(rows *Tap, keys []func(dst []byte, row any) []byte) *Tap {
	if keyed := NewTap(rows.Edge, false, true); keyed.HasKey() {
		keys = append(keys, keyed.appendKey)
	}
	appendKey := func(dst []byte, row any) (record []byte) {
		defer func() { _ = recover() }() // the sink fails on the same row, and reports the failure as its own
		record = dst
		for _, appendPart := range keys {
			record = appendPart(record, row)
		}
		return record
	}
	return &Tap{Edge: rows.Edge, Timed: rows.Timed, appendKey: appendKey, omitsValues: true}
}
