package csvio_test

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/folders"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

func ExampleWriteBy() {
	type Sale struct {
		At       time.Time `csv:"at"`
		Customer string    `csv:"customer"`
	}
	dir, _ := os.MkdirTemp("", "csvio")
	defer os.RemoveAll(dir)
	os.WriteFile(dir+"/in.csv", []byte("at,customer\n2024-02-29T09:00:00Z,ada\n2024-02-29T10:00:00Z,a/b\n2024-03-01T09:00:00Z,ada\n"), 0o666)

	var p model.Pipeline
	sales := csvio.Read(&p, dir+"/in.csv", csvio.Options[Sale]{EventTime: func(s Sale) model.Timestamp { return model.Timestamp(s.At.UnixMicro()) }})
	sales = transforms.Window(sales, model.WindowingStrategy{Windows: windowing.Fixed{Size: 24 * time.Hour}})
	csvio.WriteBy(sales, dir+"/out/sales", folders.By[Sale]{
		{Name: "day", Window: time.DateOnly},
		{Name: "customer", Key: func(s Sale) string { return s.Customer }},
	}, csvio.WriteOptions{Suffix: ".csv", Shards: 1})
	if err := direct.Run(context.Background(), &p); err != nil {
		fmt.Println(err)
	}

	names, _ := fs.Glob(os.DirFS(dir), "out/*/*/*")
	for _, name := range names {
		content, _ := os.ReadFile(dir + "/" + name)
		fmt.Printf("%s %q\n", name, content)
	}
	// Output:
	// out/day=2024-02-29/customer=a%2Fb/sales.csv "at,customer\n2024-02-29T10:00:00Z,a/b\n"
	// out/day=2024-02-29/customer=ada/sales.csv "at,customer\n2024-02-29T09:00:00Z,ada\n"
	// out/day=2024-03-01/customer=ada/sales.csv "at,customer\n2024-03-01T09:00:00Z,ada\n"
}
