package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/outbox"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

// sources covers read positions for each kind of source.
func sources(p *model.Pipeline) {
	count := func(name string, c model.PCollection[int64]) {
		write(transforms.CombineGlobally(transforms.Map(c, func(n int64) int64 { reached(n); return n }), transforms.Combine2(transforms.Counting[int64], transforms.Sum[int64], func(n, sum int64) string { return fmt.Sprint(n, " ", sum) }), model.Name("sum of "+name)), name)
	}
	number := func(s string) (n int64) { fmt.Sscan(s, &n); return n }
	count("text", transforms.Map(textio.Read(p, "in/numbers-*.txt", textio.Options{MinSplitBytes: 500}, model.Name("text")), number))
	count("gzip", transforms.Map(textio.Read(p, "in/numbers.gz", textio.Options{}, model.Name("gzip")), number))
	count("lines", transforms.Map(textio.ReadLines(p, "in/numbers-*.txt", textio.Options{Compression: compression.None}, model.Name("lines")), func(l textio.Line) int64 { return number(l.Text) }))
	count("csv", transforms.Map(csvio.Read(p, "in/events-*.csv", csvio.Options[Row]{SingleLineRecords: true, MinSplitBytes: 3000}, model.Name("csv")), func(r Row) int64 { return r.ID }))
	count("sequence", transforms.GenerateSequence(p, source.Sequence{From: 1, To: 1001}, model.Name("sequence")))
	start := time.Date(2024, 2, 29, 12, 0, 0, 0, time.UTC)
	count("periodic", transforms.Map(transforms.PeriodicImpulse(p, source.Periodic{Interval: time.Second, Start: start, End: start.Add(1000 * time.Second)}, model.Name("periodic")), func(t model.Timestamp) int64 {
		return int64(t.Time().Sub(start) / time.Second)
	}))
	list := make([]int64, 1000)
	for i := range list {
		list[i] = int64(i)
	}
	count("list", transforms.CreateList(p, list, model.Name("list")))
}

// sinks covers output that is prepared but not yet committed.
func sinks(p *model.Pipeline) {
	rows := read(p)
	// After half of the input, a delivery exits the process, so the other sinks do not commit that checkpoint.
	transforms.Write(rows, outbox.Sink("letters", func(_ context.Context, key string, r Row) error {
		dieAfterHalf()
		return os.WriteFile(out("letter-"+key), []byte(fmt.Sprintln("letter", r.ID, r.User)), 0o666)
	}), model.Name("letters"))
	write(transforms.Map(rows, func(r Row) int64 { return r.ID }), "lines")
	csvio.Write(rows, out("rows"), csvio.WriteOptions{Shards: 3}, model.Name("rows"))
	textio.Write(transforms.Map(rows, func(r Row) string { return fmt.Sprint("z", r.ID) }), out("packed"), textio.WriteOptions{Compression: compression.Gzip, Suffix: ".gz"}, model.Name("packed"))
	write(transforms.Table(transforms.Map(rows, func(r Row) model.KV[string, int64] { return model.KVOf(r.User, r.Ms) }), model.Name("newest")), "table-newest")
}
