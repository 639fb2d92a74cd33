package parquetio_test

import (
	"bytes"
	"reflect"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/millrace/millrace/io/parquetio"
)

func TestDecimalsAndDatesWithoutNulls(t *testing.T) {
	type stored struct {
		Cents int32 `parquet:"cents,decimal(2:9)"`
		Price int64 `parquet:"price,decimal(2:18)"`
		Day   int32 `parquet:"day,date"`
	}
	type row struct {
		Cents int64 `parquet:"cents,scale=2"`
		Price float64
		Day   time.Time
	}
	var file bytes.Buffer
	must(t, parquet.Write(&file, []stored{{-5, 1999, -1}, {7, 900719925474099399, 19782}, {Day: 1 << 30}}))
	rows, err := parquetio.ReadFirstRows(reflect.TypeFor[row](), bytes.NewReader(file.Bytes()), int64(file.Len()), 3)
	wantErrorContaining(t, err, "outside of the years")
	wantEqual(t, rows[0].Interface(), row{-5, 19.99, time.Date(1969, 12, 31, 0, 0, 0, 0, time.UTC)})
	wantEqual(t, rows[1].Interface(), row{7, 9007199254740993.99, time.Date(2024, 2, 29, 0, 0, 0, 0, time.UTC)})
}
