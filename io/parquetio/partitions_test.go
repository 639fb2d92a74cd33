package parquetio_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/folders"
	"github.com/millrace/millrace/io/internal/readtest"
	"github.com/millrace/millrace/io/parquetio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

type partitioned struct {
	ID     int64
	Day    time.Time
	Region string
	Shard  *int16
	Cents  int64 `parquet:"price,scale=2,optional"`
	Final  bool  `parquet:",optional"`
}

type partitionedOptions = parquetio.Options[partitioned]

func TestPartitionDirectoriesFillFields(t *testing.T) {
	dir := t.TempDir()
	for i, name := range []string{
		"day=2024-03-01/region=a%2Fb+c%20%C3%A9 100%/shard=-7/price=1.5/final=true",
		"day=2024-03-02 10%3A30%3A00.5/region=__HIVE_DEFAULT_PARTITION__/shard=__HIVE_DEFAULT_PARTITION__",
		"region=outer/day=2024-03-03/id=99/region=inner/shard=01", // the column ID takes precedence
	} {
		put(t, dir, name+"/region=x.parquet", fileOf(t, hours(i, i+1), 9, 99))
	}
	want := []partitioned{
		{0, time.Date(2024, 3, 1, 0, 0, 0, 0, time.UTC), "a/b+c é 100%", new(int16(-7)), 150, true},
		{1, time.Date(2024, 3, 2, 10, 30, 0, 5e8, time.UTC), "", nil, 0, false},
		{2, time.Date(2024, 3, 3, 0, 0, 0, 0, time.UTC), "inner", new(int16(1)), 0, false},
	}
	wantEqual(t, readtest.ReadAll(t, parquetio.Source(dir+"/**/*.parquet", partitionedOptions{}), 1), want)
	wantEqual(t, readtest.ReadAll(t, parquetio.Source(dir+"/day=2024-03-01/**", partitionedOptions{}), 1), want[:1])
	wantEqual(t, readtest.ReadAll(t, parquetio.Source(dir+"/**", partitionedOptions{TimeColumn: "day", From: want[1].Day}), 1), want[1:])
}

func TestAPartitionValueThatDoesNotFitIsAnError(t *testing.T) {
	for name, want := range map[string]string{
		"day=2024-03-01/region=a/shard=70000":                         "shard=70000 does not fit partitioned.Shard",
		"day=2024-03-01/region=a/shard=1/price=1.505":                 "at most 2 decimal places",
		"day=March/region=a/shard=1":                                  "make the field a string",
		"day=__HIVE_DEFAULT_PARTITION__/region=a/shard=1":             "make it a pointer",
		"day=2024-03-01/shard=1/region=a~" + strings.Repeat("0f", 32): "hash of a long key",
		"day=2024-03-01/shard=1":                                      `no column "Region"`,
	} {
		path := put(t, t.TempDir(), name+"/a.parquet", fileOf(t, hours(0, 1), 9, 99))
		_, err := readtest.TryReadAll(parquetio.Source(path, partitionedOptions{}), 1)
		wantErrorContaining(t, err, path, want)
	}
}

func TestARowMayConsistOfPartitionColumns(t *testing.T) {
	type row struct{ Region string }
	path := put(t, t.TempDir(), "region=eu/a.parquet", fileOf(t, hours(0, 3), 2, 99))
	wantEqual(t, readtest.ReadAll(t, parquetio.Source(path, parquetio.Options[row]{}), 1), []row{{"eu"}, {"eu"}, {"eu"}})
}

func TestDataFilesOfTableFormatsAreRejected(t *testing.T) {
	for marker, format := range map[string]string{
		"_delta_log/00000000000000000000.json":                              "Delta Lake",
		"metadata/v3.metadata.json":                                         "Iceberg",
		"metadata/00001-5e1f0c5a-1111-2222-3333-444455556666.metadata.json": "Iceberg",
		".hoodie/hoodie.properties":                                         "Hudi",
		"metadata/notes.metadata.json":                                      "",
	} {
		dir := t.TempDir()
		put(t, dir, "table/"+marker, nil)
		path := put(t, dir, "table/data/day=1/a.parquet", fileOf(t, hours(0, 2), 9, 99))
		patterns := []string{dir + "/**/*.parquet", dir + "/table/data/day=1/*", path}
		if os.Symlink(filepath.Dir(path), dir+"/link") == nil {
			patterns = append(patterns, dir+"/link/*")
		}
		for _, pattern := range patterns {
			if _, err := readtest.TryReadAll(parquetio.Source(pattern, options{}), 1); format == "" {
				must(t, err)
			} else {
				wantErrorContaining(t, err, format, "IgnoreTableLog")
			}
			wantEqual(t, len(readtest.ReadAll(t, parquetio.Source(pattern, options{IgnoreTableLog: true}), 1)), 2)
		}
	}
}

func TestAFileWithAnIcebergFooterIsRejected(t *testing.T) {
	type row struct {
		ID int64 `parquet:"ID,id(1)"`
	}
	type read struct{ ID int64 }
	dir := t.TempDir()
	path := put(t, dir, "data/a.parquet", nil)
	must(t, parquet.WriteFile(path, []row{{1}}, parquet.KeyValueMetadata("iceberg.schema", "{}")))
	_, err := readtest.TryReadAll(parquetio.Source(path, parquetio.Options[read]{}), 1)
	wantErrorContaining(t, err, path, "Iceberg", "IgnoreTableLog")
	wantEqual(t, readtest.ReadAll(t, parquetio.Source(path, parquetio.Options[read]{IgnoreTableLog: true}), 1), []read{{1}})

	// Field IDs are not unique to Iceberg.
	must(t, parquet.WriteFile(path, []row{{2}}))
	wantEqual(t, readtest.ReadAll(t, parquetio.Source(path, parquetio.Options[read]{}), 1), []read{{2}})
}

func TestFollowingATableFails(t *testing.T) {
	dir := t.TempDir()
	put(t, dir, "_delta_log/00000000000000000000.json", nil)
	put(t, dir, "a.parquet", fileOf(t, hours(0, 2), 9, 99))
	src := parquetio.Source(dir+"/*.parquet", options{Follow: &files.Follow{}})
	splits, err := src.Splits(t.Context(), 1)
	must(t, err)
	r, err := src.Open(t.Context(), splits[0])
	must(t, err)
	defer r.Close()
	readtest.MustAs[interface{ AdvanceProcessingTime(model.Timestamp) }](r).AdvanceProcessingTime(model.TimestampOf(hour(0)))
	_, err = r.Read(t.Context(), 1, func(*event, model.Timestamp) {})
	wantErrorContaining(t, err, "Delta Lake")
}

type purchase struct {
	Customer string    `parquet:"customer"`
	Items    []string  `parquet:"items"`
	Day      time.Time `parquet:"day,date"`
	Shop     int64     `parquet:"shop"`
	Cents    int64     `parquet:"cents"`
}

var (
	purchases = []purchase{
		{"Ada/é", []string{"tea"}, hour(0), 7, 100},
		{"Ada/é", []string{}, hour(0), 7, 200},
		{"bob", nil, hour(24), 8, 300},
	}
	byPurchase = folders.By[purchase]{
		{Name: "day", Key: func(p purchase) string { return p.Day.Format(time.DateOnly) }},
		{Name: "shop", Key: func(p purchase) string { return fmt.Sprint(p.Shop) }},
		{Name: "customer", Key: func(p purchase) string { return p.Customer }},
	}
)

// writePurchases returns the output directory, and the columns of its last file.
func writePurchases(t *testing.T, by folders.By[purchase], opts parquetio.WriteOptions) (dir, columns string) {
	dir, opts.Shards = t.TempDir(), 1
	write(t, parquetio.SinkBy(dir+"/p", by, opts), purchases)
	wantEqual(t, readtest.ReadAll(t, parquetio.Source(dir+"/**", parquetio.Options[purchase]{}), 1), purchases)
	paths, err := filepath.Glob(dir + strings.Repeat("/*", len(by)) + "/p.parquet")
	must(t, err)
	for _, f := range footer(t, paths[len(paths)-1]).Schema().Fields() {
		columns += " " + f.Name()
	}
	return dir, columns[1:]
}

func TestFilesOmitTheColumnsThatTheirDirectoriesReproduce(t *testing.T) {
	_, columns := writePurchases(t, byPurchase, parquetio.WriteOptions{})
	wantEqual(t, columns, "items cents")
	_, columns = writePurchases(t, byPurchase, parquetio.WriteOptions{ChangeColumn: "change", RowGroupBytes: 1})
	wantEqual(t, columns, "change items cents")
	_, columns = writePurchases(t, byPurchase, parquetio.WriteOptions{KeepPartitionColumns: true})
	wantEqual(t, columns, "customer items day shop cents")
}

func TestAColumnThatDiffersFromItsDirectoryIsAnError(t *testing.T) {
	by := folders.By[purchase]{{Name: "cents", Key: func(purchase) string { return "100" }}}
	var p model.Pipeline
	parquetio.WriteBy(transforms.Create(&p, purchases...), t.TempDir()+"/p", by, parquetio.WriteOptions{})
	wantErrorContaining(t, direct.Run(t.Context(), &p), "the column cents", "another Name", "KeepPartitionColumns")

	_, columns := writePurchases(t, by, parquetio.WriteOptions{KeepPartitionColumns: true})
	wantEqual(t, columns, "customer items day shop cents")
	by[0].Name = "price"
	_, columns = writePurchases(t, by, parquetio.WriteOptions{})
	wantEqual(t, columns, "customer items day shop cents")
}

func TestOtherProgramsReadPartitionedOutput(t *testing.T) {
	python := os.Getenv("MILLRACE_PYTHON")
	if python == "" {
		t.Skip("enable with: MILLRACE_PYTHON=<a Python with pyarrow, pandas and duckdb>")
	}
	dir, _ := writePurchases(t, byPurchase, parquetio.WriteOptions{})
	if out, err := exec.Command(python, "testdata/check_partitions.py", dir).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
