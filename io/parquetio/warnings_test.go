package parquetio_test

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/millrace/millrace/io/internal/logtest"
	"github.com/millrace/millrace/io/internal/readtest"
	"github.com/millrace/millrace/io/parquetio"
	"github.com/millrace/millrace/model"
)

func TestLostDigitsAndIcebergFilesAreLogged(t *testing.T) {
	type stored struct {
		At    int64 `parquet:"at,timestamp(nanosecond)"`
		Price int64 `parquet:"price,decimal(2:18)"`
	}
	type row struct {
		At    model.Timestamp
		Price float64
	}
	log := logtest.Capture(t)
	for _, c := range []struct {
		row            stored
		footerKey      string
		ignoreTableLog bool
		warning        string
	}{
		{stored{1000, 1999}, "other", false, ""},
		{stored{1000, 1e17}, "other", false, ""},
		{stored{1001, 1999}, "other", false, "truncated to microseconds"},
		{stored{1000, 1e17 + 1}, "other", false, "column=price"},
		{stored{}, "iceberg.schema", false, "Iceberg table"},
		{stored{}, "iceberg.schema", true, ""},
	} {
		path := filepath.Join(t.TempDir(), "a.parquet")
		must(t, parquet.WriteFile(path, []stored{c.row, c.row}, parquet.KeyValueMetadata(c.footerKey, "{}")))
		readtest.ReadAll(t, parquetio.Source(path, parquetio.Options[row]{IgnoreTableLog: c.ignoreTableLog}), 1)
		log.Want(c.warning)
	}
}

func TestWritingNanosecondsIsLoggedUnlessTheUnitIsDeclared(t *testing.T) {
	type row struct {
		Fine, Round time.Time
		Declared    time.Time `parquet:"declared,unit=us"`
	}
	log := logtest.Capture(t)
	r := row{time.Unix(1, 1), time.Unix(1, 1000), time.Unix(1, 1)}
	write(t, parquetio.Sink[row](filepath.Join(t.TempDir(), "out"), parquetio.WriteOptions{}), []row{r, r})
	log.Want("row.Fine")
}
