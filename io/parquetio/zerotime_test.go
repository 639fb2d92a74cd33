package parquetio_test

import (
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/internal/readtest"
	"github.com/millrace/millrace/io/jsonio"
	"github.com/millrace/millrace/io/parquetio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// In every format, a row whose EventTime is the zero time gets the watermark instead of a timestamp in the year 1. The
// files are long enough to be read in batches.
func TestTheZeroTimeIsNoEventTime(t *testing.T) {
	const pairs = 5000
	var rows []event
	for range pairs {
		rows = append(rows, event{At: hour(5)}, event{At: hour(6)})
	}
	dir := t.TempDir()
	parquetFile := put(t, dir, "a.parquet", fileOf(t, rows, 2*pairs, 1<<20))
	csvFile := put(t, dir, "a.csv", []byte("At\n"+strings.Repeat("2024-01-01T05:00:00Z\n2024-01-01T06:00:00Z\n", pairs)))
	jsonFile := put(t, dir, "a.json", []byte(strings.Repeat("{\"At\":\"2024-01-01T05:00:00Z\"}\n{\"At\":\"2024-01-01T06:00:00Z\"}\n", pairs)))
	type row struct{ At time.Time }
	onlyHour5 := func(r row) model.Timestamp {
		if !r.At.Equal(hour(5)) {
			r.At = time.Time{}
		}
		return model.TimestampOf(r.At)
	}
	for format, src := range map[string]source.Source[row]{
		"Parquet": parquetio.Source(parquetFile, parquetio.Options[row]{EventTime: onlyHour5, OutOfOrderness: time.Hour}),
		"CSV":     csvio.Source(csvFile, csvio.Options[row]{EventTime: onlyHour5, OutOfOrderness: time.Hour}),
		"JSON":    jsonio.Source(jsonFile, jsonio.Options[row]{EventTime: onlyHour5, OutOfOrderness: time.Hour}),
	} {
		t.Run(format, func(t *testing.T) {
			var p model.Pipeline
			counts := map[model.Timestamp]int{}
			times := transforms.MapElement(transforms.Read(&p, src), func(e model.Element[row]) model.Timestamp { return e.Timestamp })
			transforms.ForEach(times, func(at model.Timestamp) { counts[at]++ })
			_, err := direct.Runner{Parallelism: 1}.Run(t.Context(), &p)
			must(t, err)
			wantEqual(t, counts, map[model.Timestamp]int{model.TimestampOf(hour(5)): pairs, model.TimestampOf(hour(4)): pairs})
		})
	}
	inRange := readtest.ReadAll(t, parquetio.Source(parquetFile, parquetio.Options[row]{EventTime: onlyHour5, Until: hour(9)}), 1)
	wantEqual(t, len(inRange), pairs)
}
