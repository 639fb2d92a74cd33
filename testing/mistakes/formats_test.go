package mistakes_test

import (
	"time"

	"github.com/millrace/millrace/io/jsonio"
	"github.com/millrace/millrace/io/parquetio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

type sale struct {
	At    time.Time       `json:"at" parquet:"at"`
	Cents int64           `json:"cents" parquet:"cents"`
	Paid  bool            `json:"paid" parquet:"paid"`
	Sent  model.Timestamp `json:"sent" parquet:"sent,optional"`
}

func soldAt(s sale) model.Timestamp { return model.TimestampOf(s.At) }

func readJSON(o jsonio.Options[sale]) func(*model.Pipeline) {
	return func(p *model.Pipeline) { jsonio.Read(p, "*.json", o) }
}

type withChannel struct{ C chan int }

var objects = []mistake{
	{"rows without fields", readWithoutInstantiating(jsonio.Source("*.json", jsonio.Options[noFields]{}))},
	{"a field that JSON cannot hold", readWithoutInstantiating(jsonio.Source("*.json", jsonio.Options[withChannel]{}))},
	{"an unknown layout", readJSON(jsonio.Options[sale]{Layout: 9})},
	{"disorder without times", readJSON(jsonio.Options[sale]{OutOfOrderness: time.Second})},
	{"a unit without a field", readJSON(jsonio.Options[sale]{TimeUnit: time.Second})},
	{"two event times", readJSON(jsonio.Options[sale]{TimeField: "at", EventTime: soldAt})},
	{"a time layout of another language", readJSON(jsonio.Options[sale]{TimeLayout: "yyyy-MM-dd"})},
	{"the local zone for JSON", readJSON(jsonio.Options[sale]{Zone: time.Local})},
	{"a negative limit on decoded JSON", readJSON(jsonio.Options[sale]{MaxDecodedBytes: -1})},
	{"an odd unit", readJSON(jsonio.Options[sale]{TimeField: "cents", TimeUnit: time.Hour})},
	{"a unit for a text", readJSON(jsonio.Options[sale]{TimeField: "at", TimeUnit: time.Second})},
	{"a number without a unit", readJSON(jsonio.Options[sale]{TimeField: "cents"})},
	{"a time field that is no time", readJSON(jsonio.Options[sale]{TimeField: "paid"})},
	{"a time field that there is not", readJSON(jsonio.Options[sale]{TimeField: "when"})},
	{"a time field in a map", readWithoutInstantiating(jsonio.Source("*.json", jsonio.Options[map[string]int]{TimeField: "at"}))},
	{"changes in the field of the row", func(p *model.Pipeline) {
		jsonio.Write(transforms.Create(p, sale{}), "out", jsonio.WriteOptions{ChangeColumn: "row"})
	}},
}

func readParquet(o parquetio.Options[sale]) func(*model.Pipeline) {
	return func(p *model.Pipeline) { parquetio.Read(p, "*.parquet", o) }
}

func writeParquet[T any](o parquetio.WriteOptions) func(*model.Pipeline) {
	return func(p *model.Pipeline) { parquetio.Write(transforms.Create(p, *new(T)), "out", o) }
}

type (
	oddOption struct {
		A int `parquet:"a,snappy"`
	}
	oddScale struct {
		A int64 `parquet:"a,scale=99"`
	}
	dateAndUnit struct {
		A time.Time `parquet:"a,date,unit=s"`
	}
	datedText struct {
		A string `parquet:"a,date"`
	}
	oneName struct {
		A int
		B int `parquet:"A"`
	}
	structKeys struct{ A map[flight]int }
	twoNulls   struct{ A **int }
	embedding  struct{ *flight }
	chain      struct{ Next *chain }
	hiding     struct{ A noFields }
	waiting    struct{ A time.Duration }
	noFields   struct{ _ int }
)

var columns = []mistake{
	{"rows that are no structs", readWithoutInstantiating(parquetio.Source("*.parquet", parquetio.Options[int]{}))},
	{"an unknown option", readWithoutInstantiating(parquetio.Source("*.parquet", parquetio.Options[oddOption]{}))},
	{"a scale out of range", readWithoutInstantiating(parquetio.Source("*.parquet", parquetio.Options[oddScale]{}))},
	{"a date with a unit", readWithoutInstantiating(parquetio.Source("*.parquet", parquetio.Options[dateAndUnit]{}))},
	{"an option of another type", readWithoutInstantiating(parquetio.Source("*.parquet", parquetio.Options[datedText]{}))},
	{"two fields for a column", readWithoutInstantiating(parquetio.Source("*.parquet", parquetio.Options[oneName]{}))},
	{"a map with structs for keys", readWithoutInstantiating(parquetio.Source("*.parquet", parquetio.Options[structKeys]{}))},
	{"a pointer to a pointer", readWithoutInstantiating(parquetio.Source("*.parquet", parquetio.Options[twoNulls]{}))},
	{"an embedded pointer", readWithoutInstantiating(parquetio.Source("*.parquet", parquetio.Options[embedding]{}))},
	{"a type in itself", readWithoutInstantiating(parquetio.Source("*.parquet", parquetio.Options[chain]{}))},
	{"a field without columns", readWithoutInstantiating(parquetio.Source("*.parquet", parquetio.Options[hiding]{}))},
	{"a field that no column can hold", readWithoutInstantiating(parquetio.Source("*.parquet", parquetio.Options[withChannel]{}))},
	{"a time column without a field", readParquet(parquetio.Options[sale]{TimeColumn: "when"})},
	{"a time column that is no time", readParquet(parquetio.Options[sale]{TimeColumn: "cents"})},
	{"a time column whose null is a time", readParquet(parquetio.Options[sale]{TimeColumn: "sent"})},
	{"two event times", readParquet(parquetio.Options[sale]{TimeColumn: "at", EventTime: soldAt})},
	{"disorder without times", readParquet(parquetio.Options[sale]{OutOfOrderness: time.Second})},
	{"a negative limit", readParquet(parquetio.Options[sale]{MaxRowBytes: -1})},
	{"an empty range", readParquet(parquetio.Options[sale]{TimeColumn: "at", From: time.Unix(60, 0).UTC(), Until: time.Unix(0, 0).UTC()})},
	{"a duration without a unit", writeParquet[waiting](parquetio.WriteOptions{})},
	{"a column for changes that a field has", writeParquet[sale](parquetio.WriteOptions{ChangeColumn: "paid"})},
	{"options out of range", writeParquet[sale](parquetio.WriteOptions{Compression: 99, RowGroupBytes: -1})},
}
