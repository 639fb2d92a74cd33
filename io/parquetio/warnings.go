package parquetio

import (
	"context"
	"log/slog"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/io/internal/filesource"
)

// This file warns of values that lose digits when they are read, and of files that may have deleted rows.

// A lossReporter reports a data warning about a column.
type lossReporter func(column, message, remedy string)

// watch enables the warnings about a file that is about to be read.
func (p *readPlan) watch(ctx context.Context, files *filesource.Files, path string, f *file) {
	f.root.setReporter(func(column, message, remedy string) {
		if log := warncode.ValueChanged.Report(ctx, files.Pattern, column, message); log.Enabled(ctx, slog.LevelWarn) {
			log.Warn(message, "file", path, "column", column, "to do", remedy)
		}
	})
	if !p.ignoresTableLog && isFromIceberg(path, f.Metadata()) {
		warncode.FilesMisselected.Report(ctx, files.Pattern).Warn("a file seems to belong to an Iceberg table, so it may have rows that were deleted or never committed", "file", path,
			"to do", "export the current snapshot, or set "+p.limits.language.Pick("IgnoreTableLog", "ignore_table_log")+" to confirm that all rows are wanted")
	}
}

// isFromIceberg reports whether a file has the footer key of Iceberg's Java library. Other writers leave only field IDs,
// which are not unique to Iceberg, so those count only in its usual directory.
func isFromIceberg(path string, footer *format.FileMetaData) bool {
	if slices.ContainsFunc(footer.KeyValueMetadata, func(kv format.KeyValue) bool { return kv.Key == "iceberg.schema" }) {
		return true
	}
	return len(footer.Schema) > 1 && footer.Schema[1].FieldID > 0 && strings.Contains("/"+filepath.ToSlash(path), "/data/")
}

func (n *schemaNode) setReporter(report lossReporter) {
	n.reportLoss = report
	for _, child := range n.children {
		child.setReporter(report)
	}
}

// checkNanoseconds warns if a time that is read in microseconds has further digits.
func (n *schemaNode) checkNanoseconds(nanoseconds int64) {
	if n.reportLoss != nil && nanoseconds%1e3 != 0 {
		n.reportTruncatedTime()
	}
}

func (n *schemaNode) reportTruncatedTime() {
	n.reportLoss(n.path, "a time is truncated to microseconds", "if the nanoseconds matter, read them in Go, as a time.Time or time.Duration")
	n.reportLoss = nil
}

// checkTimes is checkNanoseconds for values in the column's unit.
func (n *schemaNode) checkTimes(times []int64) {
	if n.reportLoss == nil || n.timeUnit() != time.Nanosecond {
		return
	}
	for _, t := range times {
		n.checkNanoseconds(t)
	}
}

// maxShortDecimal is the largest number of 15 digits. A float64 keeps that many at any scale.
const maxShortDecimal = 999_999_999_999_999

// longDecimalAsFloat returns the float64 that is nearest to a decimal, and warns if it prints as another number.
func (n *schemaNode) longDecimalAsFloat(text string) (float64, error) {
	f, err := strconv.ParseFloat(text, 64)
	if err != nil || n.reportLoss == nil {
		return f, err
	}
	if n.scale > 0 {
		text = strings.TrimSuffix(strings.TrimRight(text, "0"), ".")
	}
	var buffer [64]byte
	if string(strconv.AppendFloat(buffer[:0], f, 'f', -1, 64)) != text {
		n.reportLoss(n.path, "a decimal has more digits than a float64, and is rounded", "make the field a string, or an int64 with the tag option scale")
		n.reportLoss = nil
	}
	return f, nil
}
