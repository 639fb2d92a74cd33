package followtest

import (
	"bytes"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/jsonio"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

const exportStart = 1_709_251_200 // 2024-03-01

type exportRow struct {
	At int64 `csv:"at" json:"at"`
}

func unixSeconds(n int64) model.Timestamp { return model.TimestampOf(time.Unix(n, 0)) }

func secondsOfLine(line string) model.Timestamp {
	n, _ := strconv.ParseInt(line, 10, 64)
	return unixSeconds(n)
}

// writeExportFile writes a file with one row for each second, in the order given.
func writeExportFile(t *testing.T, header, format string, seconds []int) string {
	b := bytes.NewBufferString(header)
	for _, s := range seconds {
		fmt.Fprintf(b, format+"\n", exportStart+s)
	}
	path := filepath.Join(t.TempDir(), "export")
	if err := os.WriteFile(path, b.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

func newestFirst(n int) (seconds []int) {
	for i := range n {
		seconds = append(seconds, n-1-i)
	}
	return seconds
}

// countByMinute adds the counts of all minutes to total.
func countByMinute(c model.PCollection[string], total *atomic.Int64) {
	minutes := transforms.Window(transforms.Map(c, func(string) string { return "" }), model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}})
	transforms.ForEach(transforms.Count(minutes), func(kv model.KV[string, int64]) { total.Add(kv.Value) })
}

// countWindowedRows returns how many rows reach a windowed count, and the log.
func countWindowedRows(t *testing.T, parallelism int, read func(*model.Pipeline) model.PCollection[string]) (int64, string) {
	t.Helper()
	var p model.Pipeline
	var total atomic.Int64
	var log bytes.Buffer
	countByMinute(read(&p), &total)
	if _, err := (direct.Runner{Parallelism: parallelism, Logger: slog.New(slog.NewTextHandler(&log, nil))}).Run(t.Context(), &p); err != nil {
		t.Fatal(err)
	}
	return total.Load(), log.String()
}

func TestABoundedFileMayBeInAnyOrder(t *testing.T) {
	shuffled := rand.New(rand.NewPCG(1, 2)).Perm(20_000)
	at, text := func(r exportRow) model.Timestamp { return unixSeconds(r.At) }, func(exportRow) string { return "" }
	for order, seconds := range map[string][]int{"newest first": newestFirst(20_000), "shuffled": shuffled} {
		for format, read := range map[string]func(*model.Pipeline) model.PCollection[string]{
			"text": func(p *model.Pipeline) model.PCollection[string] {
				return textio.Read(p, writeExportFile(t, "", "%d", seconds), textio.Options{EventTime: secondsOfLine})
			},
			"CSV": func(p *model.Pipeline) model.PCollection[string] {
				return transforms.Map(csvio.Read(p, writeExportFile(t, "at\n", "%d", seconds), csvio.Options[exportRow]{EventTime: at}), text)
			},
			"JSON": func(p *model.Pipeline) model.PCollection[string] {
				return transforms.Map(jsonio.Read(p, writeExportFile(t, "", `{"at":%d}`, seconds), jsonio.Options[exportRow]{EventTime: at}), text)
			},
		} {
			if n, log := countWindowedRows(t, 2, read); n != 20_000 || strings.Contains(log, "implausible") {
				t.Errorf("%s, %s: %d of 20000 rows were counted\n%s", format, order, n, log)
			}
		}
	}
}

func TestDroppedRowsAreReportedWithTheOutOfOrdernessThatKeepsThem(t *testing.T) {
	path := writeExportFile(t, "", "%d", newestFirst(20_000))
	for _, parallelism := range []int{1, 3} { // with 3, the file is read in pieces
		read := func(allowed time.Duration) (int64, string) {
			return countWindowedRows(t, parallelism, func(p *model.Pipeline) model.PCollection[string] {
				return textio.Read(p, path, textio.Options{EventTime: secondsOfLine, OutOfOrderness: allowed, MinSplitBytes: 60_000})
			})
		}
		n, log := read(time.Minute)
		needed := 19_999 * time.Second
		if n < 20_000 && !regexp.MustCompile(fmt.Sprintf("dropped=%d .*set OutOfOrderness to %v ", 20_000-n, needed)).MatchString(log) || n == 20_000 && parallelism == 1 {
			t.Errorf("%d rows were counted, and the log has\n%s", n, log)
		}
		if n, _ := read(needed); n != 20_000 {
			t.Errorf("%d rows were counted with the advised value", n)
		}
	}
}

func TestEventTimesInTheWrongUnitAreReported(t *testing.T) {
	path := writeExportFile(t, "", "%d", []int{0, 1, 2})
	for cause, scale := range map[string]func(model.Timestamp) model.Timestamp{
		"seconds are read as milliseconds": func(t model.Timestamp) model.Timestamp { return t / 1e3 },
		"seconds are read as microseconds": func(t model.Timestamp) model.Timestamp { return t / 1e6 },
		"milliseconds are read as seconds": func(t model.Timestamp) model.Timestamp { return t * 1e3 },
	} {
		at := func(line string) model.Timestamp { return scale(secondsOfLine(line)) }
		for _, read := range []func(*model.Pipeline) model.PCollection[string]{
			func(p *model.Pipeline) model.PCollection[string] {
				return textio.Read(p, path, textio.Options{EventTime: at})
			},
			func(p *model.Pipeline) model.PCollection[string] {
				return transforms.WithTimestamps(textio.Read(p, path, textio.Options{}), at)
			},
		} {
			if _, log := countWindowedRows(t, 2, read); strings.Count(log, cause) != 1 {
				t.Errorf("the log does not mention once that %s:\n%s", cause, log)
			}
		}
	}
}

func TestADrainReadsWhatFollowedFilesHadWhenItWasRequested(t *testing.T) {
	seconds := newestFirst(30_000)
	slices.Reverse(seconds)
	for _, skip := range []bool{false, true} {
		path := writeExportFile(t, "", "%d", seconds[:10])
		var p model.Pipeline
		var total atomic.Int64
		began := make(chan struct{}, 1)
		lines := textio.Read(&p, path+"*", textio.Options{EventTime: secondsOfLine, Follow: &files.Follow{Every: time.Hour, IgnoreClock: true}})
		transforms.ForEach(lines, func(string) {
			select {
			case began <- struct{}{}:
			default:
			}
		})
		countByMinute(lines, &total)
		job := direct.Runner{Checkpoints: direct.Checkpoints{Dir: t.TempDir()}, SkipBacklog: skip, Logger: slog.New(slog.DiscardHandler)}.Start(t.Context(), &p)
		<-began
		// No scan has seen this file yet.
		if err := os.Rename(writeExportFile(t, "", "%d", seconds[10:]), path+".2"); err != nil {
			t.Fatal(err)
		}
		if _, err := job.StopWithSavepoint(t.Context(), "", true); err != nil {
			t.Fatal(err)
		}
		want := map[bool]int64{false: 30_000, true: 10}[skip]
		if _, err := job.Wait(); err != nil || total.Load() != want {
			t.Errorf("SkipBacklog %t: %d lines were counted, want %d: %v", skip, total.Load(), want, err)
		}
	}
}
