//go:build bench && unix

package jsonio_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	quick "github.com/goccy/go-json"

	"github.com/millrace/millrace/io/jsonio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

type request struct {
	Time   time.Time `json:"time"`
	User   string    `json:"user"`
	Path   string    `json:"path"`
	Status int       `json:"status"`
	Bytes  int64     `json:"bytes"`
	Took   float64   `json:"took"`
}

func cpuSeconds() float64 {
	var r syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &r)
	return time.Duration(r.Utime.Nano() + r.Stime.Nano()).Seconds()
}

// BenchmarkBesideALoop reports rows per CPU-second, relative to a plain loop that decodes the lines with the same
// library.
func BenchmarkBesideALoop(b *testing.B) {
	const n = 300_000
	rows := make([]string, n)
	for i := range rows {
		at := time.UnixMilli(1709208010000 + int64(i)).UTC().Format(time.RFC3339Nano)
		rows[i] = fmt.Sprintf(`{"time":%q,"user":"user-%d","path":"/flights/%d/seats","status":%d,"bytes":%d,"took":%d.5,"region":"eu"}`, at, i%9973, i%500, 200+i%1000/999*300, i%50000, i%90)
	}
	lines, array := file(b, strings.Join(rows, "\n")), file(b, "["+strings.Join(rows, ",")+"]")
	loop := func(unmarshal func([]byte, any) error) (failed int64) {
		f, err := os.Open(lines)
		if err != nil {
			b.Fatal(err)
		}
		defer f.Close()
		s, r := bufio.NewScanner(f), new(request)
		for s.Buffer(make([]byte, 256<<10), 1<<20); s.Scan(); {
			if *r = (request{}); unmarshal(s.Bytes(), r) == nil && r.Status == 500 {
				failed++
			}
		}
		return failed
	}
	pipeline := func(path string, opts jsonio.Options[request]) int64 {
		var p model.Pipeline
		failed, err := direct.Collect(b.Context(), transforms.Filter(jsonio.Read(&p, path, opts), func(r request) bool { return r.Status == 500 }))
		if err != nil {
			b.Fatal(err)
		}
		return int64(len(failed))
	}
	// Untagged fields have names with capital letters, which need a slower check for keys that differ only in case.
	type untagged struct {
		Time       time.Time
		User, Path string
		Status     int
		Bytes      int64
		Took       float64
	}
	ways := map[string]func() int64{
		"loop":          func() int64 { return loop(quick.Unmarshal) },
		"standard-loop": func() int64 { return loop(json.Unmarshal) },
		"lines":         func() int64 { return pipeline(lines, jsonio.Options[request]{}) },
		"timed-lines":   func() int64 { return pipeline(lines, jsonio.Options[request]{TimeField: "time"}) },
		"strict-lines":  func() int64 { return pipeline(lines, jsonio.Options[request]{RefuseMissing: true}) },
		"untagged-lines": func() int64 {
			var p model.Pipeline
			failed, err := direct.Collect(b.Context(), transforms.Filter(jsonio.Read(&p, lines, jsonio.Options[untagged]{}), func(r untagged) bool { return r.Status == 500 }))
			if err != nil {
				b.Fatal(err)
			}
			return int64(len(failed))
		},
		"array": func() int64 { return pipeline(array, jsonio.Options[request]{}) },
	}
	spent := map[string]float64{}
	for b.Loop() {
		for name, way := range ways {
			runtime.GC() // exclude the cost of collecting another variant's garbage
			before := cpuSeconds()
			if failed := way(); failed != n/1000 {
				b.Fatalf("%s finds %d failed requests", name, failed)
			}
			spent[name] += cpuSeconds() - before
		}
	}
	for name := range ways {
		b.ReportMetric(spent["loop"]/spent[name], name+"/loop")
	}
	b.ReportMetric(float64(n*b.N)/spent["lines"], "lines/CPU-s")
}
