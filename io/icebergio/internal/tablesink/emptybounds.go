package tablesink

import (
	"bytes"
	"cmp"
	"context"

	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"
)

// repairEmptyBounds corrects the manifest list of the transaction's latest snapshot, which is not yet committed.
//
// iceberg-go 0.7.0 writes the empty string as a null partition bound. Readers conclude that all values are NULL, and
// skip the entire manifest when they filter by the column. If the values are indeed all NULL, empty bounds are harmless.
func repairEmptyBounds(ctx context.Context, tx *table.Transaction) error {
	t, err := tx.StagedTable()
	if err != nil {
		return err
	}
	s, err := storeOf(ctx, t.Table)
	if err != nil {
		return err
	}
	snapshot, repaired := t.CurrentSnapshot(), false
	manifests, err := snapshot.Manifests(s)
	for i, m := range manifests {
		if m.SnapshotID() != snapshot.SnapshotID {
			continue
		}
		summaries := m.Partitions()
		for j, field := range t.Metadata().PartitionSpecByID(int(m.PartitionSpecID())).PartitionType(t.Schema()).FieldList {
			if b := &summaries[j]; b.LowerBound == nil && field.Type.Equals(iceberg.PrimitiveTypes.String) {
				b.LowerBound, b.UpperBound, repaired = &[]byte{}, cmp.Or(b.UpperBound, &[]byte{}), true
			}
		}
		manifests[i] = iceberg.NewManifestFile(m.Version(), m.FilePath(), m.Length(), m.PartitionSpecID(), m.SnapshotID()).Content(m.ManifestContent()).
			SequenceNum(m.SequenceNum(), m.MinSequenceNum()).AddedFiles(m.AddedDataFiles()).AddedRows(m.AddedRows()).Partitions(summaries).Build()
	}
	if !repaired {
		return err
	}
	var list bytes.Buffer
	firstRowID := *cmp.Or(snapshot.FirstRowID, new(int64))
	if err := iceberg.WriteManifestList(t.Metadata().Version(), &list, snapshot.SnapshotID, snapshot.ParentSnapshotID, &snapshot.SequenceNumber, firstRowID, manifests); err != nil {
		return err
	}
	return s.WriteFile(snapshot.ManifestList, list.Bytes())
}
