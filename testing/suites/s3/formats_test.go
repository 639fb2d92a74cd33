package s3_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/millrace/millrace/io/jsonio"
	"github.com/millrace/millrace/io/parquetio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

type sale struct {
	N, Cents int
	Shop     string
}

func TestJSONAndParquetComeBackFromABucket(t *testing.T) {
	p := newBucketDir(t)
	want := make([]sale, 200_000)
	for n := range want {
		want[n] = sale{n, n * 7919 % 100_003, fmt.Sprint("shop ", n*n)}
	}
	var pipeline model.Pipeline
	sales := transforms.Create(&pipeline, want...)
	jsonio.Write(sales, storeURL(address, p.dir+"/lines/sales"), jsonio.WriteOptions{})
	jsonio.Write(sales, storeURL(address, p.dir+"/arrays/sales"), jsonio.WriteOptions{Array: true})
	parquetio.Write(sales, storeURL(address, p.dir+"/parquet/sales"), parquetio.WriteOptions{})
	check(t, direct.Run(t.Context(), &pipeline))

	for name, src := range map[string]source.Source[sale]{
		"lines":   jsonio.Source(storeURL(address, p.dir+"/lines/*"), jsonio.Options[sale]{}),
		"arrays":  jsonio.Source(storeURL(address, p.dir+"/arrays/*"), jsonio.Options[sale]{}),
		"parquet": parquetio.Source(storeURL(address, p.dir+"/parquet/*"), parquetio.Options[sale]{}),
	} {
		got, err := collect(t, src)
		slices.SortFunc(got, func(a, b sale) int { return a.N - b.N })
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %d rows came, want each of %d once: %v", name, len(got), len(want), err)
		}
	}
}
