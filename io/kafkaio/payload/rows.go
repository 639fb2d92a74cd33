package payload

import (
	"context"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
)

// Row decodes a record of a compacted topic for [transforms.UpsertTable]. It returns the raw key and the decoded
// value. The value is nil for a tombstone or JSON null, which deletes the row.
//
//	rows := transforms.TryMap(records, payload.JSON[Price]().Row)
//	prices := transforms.UpsertTable(rows, time.Hour)
//
// A record without a key is an error. If f came from [Format.Registered] and the key has a schema ID, the key is
// re-encoded with the oldest schema of its subject, so that a new key schema does not duplicate rows; see
// [Format.WithKeys].
func (f Format[T]) Row(ctx context.Context, r kafkaio.Record) (row model.KV[string, *T], err error) {
	if r.Key == nil {
		return row, recordError(&r, "key", errMissingFromRecord)
	}
	if row.Key, err = f.keyCanonicalizer.canonicalKey(ctx, r.Topic, r.Key); err != nil {
		return row, recordError(&r, "key", err)
	}
	if r.Value != nil && !f.isNull(r.Value) {
		v, err := f.Value(ctx, r)
		if err != nil {
			return row, err
		}
		row.Value = &v
	}
	return row, nil
}
