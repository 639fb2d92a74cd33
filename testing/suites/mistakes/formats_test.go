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
	{"OutOfOrderness without event time", readJSON(jsonio.Options[sale]{OutOfOrderness: time.Second})},
	{"TimeUnit without TimeField", readJSON(jsonio.Options[sale]{TimeUnit: time.Second})},
	{"both TimeField and EventTime", readJSON(jsonio.Options[sale]{TimeField: "at", EventTime: soldAt})},
	{"a Java-style time layout", readJSON(jsonio.Options[sale]{TimeLayout: "yyyy-MM-dd"})},
	{"the local zone for JSON", readJSON(jsonio.Options[sale]{Zone: time.Local})},
	{"a negative limit on decoded JSON", readJSON(jsonio.Options[sale]{MaxDecodedBytes: -1})},
	{"an unsupported TimeUnit", readJSON(jsonio.Options[sale]{TimeField: "cents", TimeUnit: time.Hour})},
	{"TimeUnit for a time.Time field", readJSON(jsonio.Options[sale]{TimeField: "at", TimeUnit: time.Second})},
	{"a numeric TimeField without TimeUnit", readJSON(jsonio.Options[sale]{TimeField: "cents"})},
	{"TimeField of the wrong type", readJSON(jsonio.Options[sale]{TimeField: "paid"})},
	{"an unknown TimeField", readJSON(jsonio.Options[sale]{TimeField: "when"})},
	{"TimeField with a map row type", readWithoutInstantiating(jsonio.Source("*.json", jsonio.Options[map[string]int]{TimeField: "at"}))},
	{"ChangeColumn with the reserved name row", func(p *model.Pipeline) {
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
	{"a row type that is not a struct", readWithoutInstantiating(parquetio.Source("*.parquet", parquetio.Options[int]{}))},
	{"an unknown option", readWithoutInstantiating(parquetio.Source("*.parquet", parquetio.Options[oddOption]{}))},
	{"a scale out of range", readWithoutInstantiating(parquetio.Source("*.parquet", parquetio.Options[oddScale]{}))},
	{"a date with a unit", readWithoutInstantiating(parquetio.Source("*.parquet", parquetio.Options[dateAndUnit]{}))},
	{"the date option on a string", readWithoutInstantiating(parquetio.Source("*.parquet", parquetio.Options[datedText]{}))},
	{"two fields for a column", readWithoutInstantiating(parquetio.Source("*.parquet", parquetio.Options[oneName]{}))},
	{"a map with structs for keys", readWithoutInstantiating(parquetio.Source("*.parquet", parquetio.Options[structKeys]{}))},
	{"a pointer to a pointer", readWithoutInstantiating(parquetio.Source("*.parquet", parquetio.Options[twoNulls]{}))},
	{"an embedded pointer", readWithoutInstantiating(parquetio.Source("*.parquet", parquetio.Options[embedding]{}))},
	{"a recursive type", readWithoutInstantiating(parquetio.Source("*.parquet", parquetio.Options[chain]{}))},
	{"a nested struct without exported fields", readWithoutInstantiating(parquetio.Source("*.parquet", parquetio.Options[hiding]{}))},
	{"an unsupported field type", readWithoutInstantiating(parquetio.Source("*.parquet", parquetio.Options[withChannel]{}))},
	{"an unknown TimeColumn", readParquet(parquetio.Options[sale]{TimeColumn: "when"})},
	{"TimeColumn of the wrong type", readParquet(parquetio.Options[sale]{TimeColumn: "cents"})},
	{"an optional TimeColumn in a Timestamp field", readParquet(parquetio.Options[sale]{TimeColumn: "sent"})},
	{"both TimeColumn and EventTime", readParquet(parquetio.Options[sale]{TimeColumn: "at", EventTime: soldAt})},
	{"OutOfOrderness without event time", readParquet(parquetio.Options[sale]{OutOfOrderness: time.Second})},
	{"a negative limit", readParquet(parquetio.Options[sale]{MaxRowBytes: -1})},
	{"an empty range", readParquet(parquetio.Options[sale]{TimeColumn: "at", From: time.Unix(60, 0).UTC(), Until: time.Unix(0, 0).UTC()})},
	{"a duration without a unit", writeParquet[waiting](parquetio.WriteOptions{})},
	{"ChangeColumn collides with a field", writeParquet[sale](parquetio.WriteOptions{ChangeColumn: "paid"})},
	{"options out of range", writeParquet[sale](parquetio.WriteOptions{Compression: 99, RowGroupBytes: -1})},
}
