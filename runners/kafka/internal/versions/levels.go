package versions

// level is the format level of this release, which every application gets. A fingerprint covers the schemas of state and
// blocks, and the level covers the forms that releases add under the same schemas. Raise it in a release that writes a form
// which the previous release would fail on or misread.
//
//   - 1: SQL joins without their results, aggregates with tie-breakers or pending terms, optional columns, and failing rows.
//   - 2: side inputs in chunks, the epochs of their loads, the differences of reloaded tables, and the first key group of a
//     source.
//   - 3: short rows, binary batches of sinks, and SQL joins in pages.
//
// Invariant: a worker writes only while all members have its level, and only after the plans topic has that level. The level
// is part of the consumer group's protocol, so brokers enforce the first condition. A release rejects a record with a higher
// level, so its workers cannot return later.
const level = 3

// RaisesLevel reports whether recording the last version prevents the workers of an earlier release from starting.
func RaisesLevel(all []*Version) bool {
	return len(all) > 1 && all[len(all)-1].Level > all[len(all)-2].Level
}
