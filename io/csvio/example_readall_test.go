package csvio_test

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/folders"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

func ExampleReadAll() {
	type Sale struct {
		At       time.Time `csv:"at"`
		Customer string    `csv:"customer"`
	}
	dir, _ := os.MkdirTemp("", "csvio")
	defer os.RemoveAll(dir)
	os.WriteFile(dir+"/in.csv", []byte("at,customer\n2024-02-29T09:00:00Z,ada\n"), 0o666)

	var p model.Pipeline
	names := transforms.Create(&p, dir+"/in.csv")
	byFile := csvio.ReadAll(names, csvio.Options[Sale]{
		EventTime: func(s Sale) model.Timestamp { return model.TimestampOf(s.At) },
	})
	sales := transforms.Values(byFile)
	csvio.WriteBy(sales, dir+"/out/sales", folders.By[Sale]{
		{Name: "day", Time: time.DateOnly, Marker: "_SUCCESS"},
	}, csvio.WriteOptions{Suffix: ".csv", Shards: 1})
	if _, err := (direct.Runner{}).Run(context.Background(), &p); err != nil {
		fmt.Println(err)
	}

	written, _ := fs.Glob(os.DirFS(dir), "out/*/*")
	fmt.Println(written)
	// Output: [out/day=2024-02-29/_SUCCESS out/day=2024-02-29/sales.csv]
}

func ExampleReadAll_failedFiles() {
	type Sale struct {
		Cents int `csv:"cents"`
	}
	dir, _ := os.MkdirTemp("", "csvio")
	defer os.RemoveAll(dir)
	os.WriteFile(dir+"/in.csv", []byte("cents\n250\n120\nfree\n300\n"), 0o666)

	var p model.Pipeline
	names := transforms.Create(&p, dir+"/in.csv")
	var failed files.FailedFiles
	byFile := csvio.ReadAll(names, csvio.Options[Sale]{}, failed.To())
	transforms.ForEach(failed.Collection(), func(f files.FailedFile) {
		fmt.Println(filepath.Base(f.Name), "failed after", f.Rows, "rows")
	})
	csvio.Write(transforms.Values(byFile), dir+"/out/sales", csvio.WriteOptions{})
	if _, err := (direct.Runner{}).Run(context.Background(), &p); err != nil {
		fmt.Println(err)
	}
	// Output:
	// in.csv failed after 2 rows
}
