package archives

import (
	"crypto/rand"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	_ "gocloud.dev/blob/memblob"

	"github.com/millrace/millrace/internal/testutil/archivejob"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/folders"
	"github.com/millrace/millrace/io/jsonio"
	"github.com/millrace/millrace/io/parquetio"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	_ "github.com/millrace/millrace/objectstore/blobs"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/simulate"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

type row struct{ N int }

func run(t *testing.T, build func(*model.Pipeline)) error {
	var p model.Pipeline
	build(&p)
	_, err := direct.Runner{Parallelism: 1, Logger: quiet}.Run(t.Context(), &p)
	return err
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestAllFormatsOnDiskAndInBuckets(t *testing.T) {
	for _, dir := range []string{t.TempDir(), "mem://" + rand.Text()} {
		rows := []row{{1}, {2}, {3}, {4}, {5}, {6}, {7}, {8}}
		by := func(marker string) folders.By[row] { return folders.By[row]{{Time: "2006", Marker: marker}} }
		check(t, run(t, func(p *model.Pipeline) {
			c := transforms.WithTimestamps(transforms.Create(p, rows...), func(row) model.Timestamp { return 1 })
			csvio.WriteBy(c, dir+"/[c]", by("_csv"), csvio.WriteOptions{Shards: 1})
			jsonio.WriteBy(c, dir+"/j", by("_json"), jsonio.WriteOptions{Shards: 1, Array: true})
			parquetio.WriteBy(c, dir+"/p", by("_parquet"), parquetio.WriteOptions{Shards: 1})
		}))

		dir += "/1970/"
		read := func(p *model.Pipeline) model.PCollection[model.KV[string, row]] {
			return transforms.Flatten(
				csvio.ReadAll(transforms.Create(p, dir+"[c]", dir+"_csv"), csvio.Options[row]{}),
				jsonio.ReadAll(transforms.Create(p, dir+"j", dir+"_json"), jsonio.Options[row]{}),
				parquetio.ReadAll(transforms.Create(p, dir+"p.parquet", dir+"_parquet"), parquetio.Options[row]{}))
		}
		var want []model.KV[string, row]
		for _, r := range rows {
			want = append(want, model.KVOf(dir+"[c]", r), model.KVOf(dir+"j", r), model.KVOf(dir+"p.parquet", r))
		}
		streamtest.Collect(t, read(new(model.Pipeline))).Want(t, want...)
		simulate.Run(t, func(p *model.Pipeline) { simulate.Output(read(p)) }, simulate.Seeds(thorough.Size(5, 20)))
	}
}

func TestAnUpgradeCanCollectBadRows(t *testing.T) {
	t.Chdir(t.TempDir())
	check(t, os.WriteFile("good", []byte("N\n1\n2\n3\n4\n5\n6\n7\n8\n"), 0o666))
	simulate.Run(t, func(p *model.Pipeline) {
		simulate.Output(csvio.ReadAll(transforms.Create(p, "good"), csvio.Options[row]{}))
	}, simulate.Seeds(thorough.Size(5, 20)), simulate.Upgrade(func(p *model.Pipeline) {
		var bad csvio.BadRows
		simulate.Output(csvio.ReadAll(transforms.Create(p, "good"), csvio.Options[row]{}, bad.To()))
	}))

	check(t, os.WriteFile("-", []byte("N\nx\n2\n"), 0o666))
	var p model.Pipeline
	var bad csvio.BadRows
	rows := streamtest.Capture(csvio.ReadAll(transforms.Create(&p, "missing", "-"), csvio.Options[row]{AllowNoFiles: true}, bad.To()))
	streamtest.Collect(t, transforms.Map(bad.Collection(), func(b csvio.BadRow) string { return b.Raw })).Want(t, "x")
	rows.Want(t, model.KVOf("-", row{2}))
}

func TestLatenessDelaysTheMarker(t *testing.T) {
	in := archivejob.NewInput(t, 1, 1, 1)
	out := t.TempDir()
	var p model.Pipeline
	names := streamtest.NewStream[string](&p).
		Watermark(archivejob.Minute(3)-1).
		Add(archivejob.Minute(3), in.Names...). // minute 0 has expired, and minute 1 is within its allowed lateness
		Watermark(archivejob.Minute(3)).
		Add(archivejob.Minute(3), in.Names[1]).
		End()
	strategy := model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}, Lateness: time.Minute, Panes: model.Discarding}
	var late model.LateData[string]
	archivejob.Write(transforms.Window(archivejob.Read(names), strategy), out, textio.WriteOptions{}, late.To())
	dropped := transforms.Map(late.Collection(), func(e model.LateElement[string]) string { return e.Value })
	streamtest.Collect(t, dropped).Want(t, "0 0 0000000", "1 1 0000000")
	if got := in.CheckMarked(t, out); got != 2 {
		t.Errorf("%d partitions are marked, want 2", got)
	}
}

func TestOverwriteRemovesEarlierMarkers(t *testing.T) {
	out := t.TempDir()
	for _, lines := range [][]int{{4, 4, 4}, {2}} {
		in := archivejob.NewInput(t, lines...)
		check(t, run(t, func(p *model.Pipeline) {
			archivejob.Write(archivejob.Read(transforms.Create(p, in.Names...)), out, textio.WriteOptions{Overwrite: true})
		}))
		in.CheckComplete(t, out)
	}
	if markers, _ := filepath.Glob(out + "/*/_SUCCESS"); len(markers) != 2 {
		t.Errorf("got the markers %q, want 2", markers)
	}
}

func TestAKeyAboveTheMarker(t *testing.T) {
	t.Chdir(t.TempDir())
	check(t, run(t, func(p *model.Pipeline) {
		lines := transforms.WithTimestamps(transforms.Create(p, "a", "b"), func(string) model.Timestamp { return 1 })
		textio.WriteBy(lines, "x", folders.By[string]{{Key: strings.Clone}, {Time: "2006", Marker: "_OK"}}, strings.Clone, textio.WriteOptions{})
	}))
	if got, _ := filepath.Glob("*/1970/_OK"); !slices.Equal(got, []string{filepath.Clean("a/1970/_OK"), filepath.Clean("b/1970/_OK")}) {
		t.Errorf("got the markers %q", got)
	}
}

func TestMistakes(t *testing.T) {
	t.Chdir(t.TempDir())
	type names = model.PCollection[string]
	daily := folders.Level[string]{Time: time.DateOnly, Marker: "_OK"}
	write := func(c names, path string, by ...folders.Level[string]) {
		textio.WriteBy(c, path, by, strings.Clone, textio.WriteOptions{})
	}
	sessions := model.WindowingStrategy{Windows: windowing.Sessions{Gap: time.Minute}}
	for want, build := range map[string]func(names){
		"set AllowNoFiles":      func(c names) { archivejob.Write(archivejob.Read(c), ".", textio.WriteOptions{}) },
		"remove Follow":         func(c names) { textio.ReadAll(c, textio.Options{Follow: &files.Follow{}}) },
		"window the rows":       func(c names) { archivejob.Read(transforms.Window(c, sessions)) },
		"known in advance":      func(c names) { write(transforms.Window(c, sessions), "a", daily) },
		"must cover one period": func(c names) { write(c, "a", folders.Level[string]{Time: "15", Marker: "_OK"}) },
		"keep one":              func(c names) { write(c, "a", daily, daily) },
		"its own Marker": func(c names) {
			write(c, "a", daily)
			write(c, "b", daily)
		},
		"use textio.WriteBy": func(c names) {
			transforms.Write(c, textio.SinkBy("a", folders.By[string]{daily}, strings.Clone, textio.WriteOptions{}))
		},
	} {
		err := run(t, func(p *model.Pipeline) { build(transforms.Create(p, "missing")) })
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

// The warning about dropped rows recommends ExpectDrops.
func TestAMarkedSinkCanExpectDrops(t *testing.T) {
	for _, expected := range []bool{false, true} {
		opts := []model.Option{model.Name("archive")}
		if expected {
			opts = append(opts, model.ExpectDrops())
		}
		var p model.Pipeline
		names := streamtest.NewStream[string](&p).Watermark(archivejob.Minute(3)).Add(archivejob.Minute(3), archivejob.NewInput(t, 1).Names...).End()
		archivejob.Write(archivejob.Read(names), t.TempDir(), textio.WriteOptions{}, opts...)

		var log strings.Builder
		runner := direct.Runner{Parallelism: 1, Logger: slog.New(slog.NewTextHandler(&log, nil))}
		report, err := runner.Run(t.Context(), &p)
		check(t, err)
		if report.Dropped() != 1 || strings.Contains(log.String(), "dropped as too late") == expected {
			t.Errorf("with ExpectDrops %t, the job dropped %d rows and logged:\n%s", expected, report.Dropped(), &log)
		}
	}
}
