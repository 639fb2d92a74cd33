package parquetio

import (
	"fmt"
	"slices"

	"github.com/parquet-go/parquet-go/format"
)

// rejectIcebergFile fails for a file with the footer key of Iceberg's Java library. It covers tables whose metadata is
// not beside their data. Other writers leave only field IDs, which plain files have too.
func (p *readPlan) rejectIcebergFile(f *file) error {
	isIcebergKey := func(kv format.KeyValue) bool { return kv.Key == "iceberg.schema" }
	if p.ignoresTableLog || !slices.ContainsFunc(f.Metadata().KeyValueMetadata, isIcebergKey) {
		return nil
	}
	return fmt.Errorf("the file was written for an Apache Iceberg table (its footer has iceberg.schema), so it may have rows that were deleted, updated or never committed; "+
		"export the table's current snapshot, or set %s to read every data file as it is", p.limits.language.Pick("IgnoreTableLog", "ignore_table_log"))
}
