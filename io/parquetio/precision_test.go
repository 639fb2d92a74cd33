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

func TestDeclaredTypesRoundQuietly(t *testing.T) {
	type stored struct {
		At    int64 `parquet:"at,timestamp(nanosecond)"`
		Price int64 `parquet:"price,decimal(2:18)"`
	}
	type row struct {
		At    model.Timestamp
		Price float64
	}
	log := logtest.Capture(t)
	path := filepath.Join(t.TempDir(), "a.parquet")
	must(t, parquet.WriteFile(path, []stored{{1001, 1e17 + 1}}))
	rows := readtest.ReadAll(t, parquetio.Source(path, parquetio.Options[row]{}), 1)
	wantEqual(t, len(rows), 1)
	log.Want("")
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
