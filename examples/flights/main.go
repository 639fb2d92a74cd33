// Flights aggregates the 2013 flights from New York by scheduled hour of departure. The flights arrive in order of
// actual departure.
//
// This is the project's main example. It demonstrates an out-of-order stream, a watermark with bounded
// out-of-orderness, allowed lateness and an HTML report. The pipeline is in pipeline.go, with one file per result:
//
//   - hours.go: hourly delays by airport, using fixed windows;
//   - weather.go: delays by rainfall, using a temporal join;
//   - airlines.go: delays by airline, using a side input;
//   - routes.go: the ten worst routes, using retractions.
//
// To run it on Flink or Spark:
//
//	go run -tags cluster ./examples/flights -runner distributed -endpoint HOST:PORT
//
// The tests compare the results with an independent implementation in package expect.
package main

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/examples/flights/data"
	"github.com/millrace/millrace/examples/flights/internal/report"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

func main() { program(os.Stdout, os.Stderr).Main() }

// progress returns a function that prints every report to a terminal, and only the final one to a file or pipe.
func progress(w io.Writer) func(runners.Report) {
	terminal := false
	if f, ok := w.(*os.File); ok {
		info, err := f.Stat()
		terminal = err == nil && info.Mode()&os.ModeCharDevice != 0
	}
	return func(r runners.Report) {
		if terminal || r.State != runners.Running {
			fmt.Fprintln(w, r)
		}
	}
}

// program returns the program with its flags and its output.
func program(stdout, stderr io.Writer) Program {
	var s Settings
	fs := flag.NewFlagSet("flights", flag.ContinueOnError)
	fs.SetOutput(stderr)
	fs.StringVar(&s.Input, "input", "", "CSV `file` of flights, optionally compressed (default: the embedded 2013 table, which is written to -out)")
	fs.StringVar(&s.Weather, "weather", "", "`file` of rainfall at the airports (default: the embedded table)")
	fs.StringVar(&s.Airlines, "airlines", "", "`file` of airline names (default: the embedded table)")
	out := fs.String("out", "flights-out", "`directory` for results.json, hours.csv and flights.html")
	durationFlag(fs, &s.Window, "window", time.Hour, time.Minute, "window size")
	durationFlag(fs, &s.Bound, "bound", time.Hour, 0, "watermark lag behind the latest scheduled departure seen")
	durationFlag(fs, &s.Lateness, "lateness", 24*time.Hour, 0, "allowed lateness of a window, in event time")
	results := func() string { return filepath.Join(*out, "results.json") }
	return Program{
		Flags: fs,
		Options: Options{
			SourceBatch:   64, // the watermark advances after each batch, so a fixed size makes lateness reproducible
			Progress:      progress(stderr),
			ProgressEvery: 100 * time.Millisecond,
		},
		Build: func(p *model.Pipeline) error {
			if fs.NArg() > 0 {
				return fmt.Errorf("unexpected argument %q; flights takes only flags, see flights -h", fs.Arg(0))
			}
			if err := os.MkdirAll(*out, 0o777); err != nil {
				return fmt.Errorf("-out: %w", err)
			}
			err := errors.Join(
				extractEmbeddedTable(&s.Input, filepath.Join(*out, "flights.csv.gz"), data.Compressed()),
				extractEmbeddedTable(&s.Weather, filepath.Join(*out, "weather.csv.gz"), data.Weather()),
				extractEmbeddedTable(&s.Airlines, filepath.Join(*out, "airlines.csv"), data.Airlines()),
			)
			if err == nil {
				WriteResults(Build(p, s), results())
			}
			return err
		},
		Then: func(r runners.Report) error {
			found, err := ReadResults(results())
			if err != nil {
				return err
			}
			return printAndSaveResults(stdout, *out, s, found, r.Grouping(grouping), r.Elapsed)
		},
	}
}

// durationFlag defines a flag for a duration that is not less than minimum.
func durationFlag(fs *flag.FlagSet, d *time.Duration, name string, def, minimum time.Duration, usage string) {
	*d = def
	fs.Func(name, fmt.Sprintf("%s, a `duration` of at least %v such as 90m (default %v)", usage, minimum, def), func(text string) error {
		v, err := time.ParseDuration(text)
		if err != nil || v < minimum || v%time.Microsecond != 0 {
			return fmt.Errorf("want a duration of at least %v, such as 15m, 1h30m or 24h", minimum)
		}
		*d = v
		return nil
	})
}

// extractEmbeddedTable writes the embedded table to path and sets *input to path, unless *input is already set. An identical
// existing file is not rewritten.
func extractEmbeddedTable(input *string, path string, table []byte) error {
	if *input != "" {
		return nil
	}
	*input = path
	if existing, err := os.ReadFile(path); err == nil && bytes.Equal(existing, table) {
		return nil
	}
	return writeFileAtomically(path, func(w io.Writer) error {
		_, err := w.Write(table)
		return err
	})
}

// printAndSaveResults prints the results and writes them to files in the directory out.
func printAndSaveResults(w io.Writer, out string, s Settings, found *Results, delays groupingReport, elapsed time.Duration) error {
	csv, page := filepath.Join(out, "hours.csv"), filepath.Join(out, "flights.html")
	if err := writeFileAtomically(csv, func(w io.Writer) error { return report.WriteCSV(w, found.Hours) }); err != nil {
		return err
	}
	err := writeFileAtomically(page, func(w io.Writer) error {
		return report.Page(w, report.Input{
			Hours: found.Hours, OnTime: int(delays.OnTime), Late: int(delays.Late), Dropped: int(delays.Dropped),
			Cancelled: int(found.Cancelled), Window: s.Window, Bound: s.Bound, Lateness: s.Lateness,
		})
	})
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "\nDepartures, in windows of %v per airport:\n", s.Window)
	for _, t := range report.Totals(found.Hours) {
		fmt.Fprintf(w, "  %-3s  %7s\n", t.Origin, formatThousands(int64(t.Flights)))
	}
	zone, err := report.Zone()
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "\nWorst windows with at least 10 flights, in the time of New York, as on the page:\n")
	fmt.Fprintf(w, "       start                 flights  mean delay  worst\n")
	for _, h := range report.Worst(found.Hours, 10, 5) {
		fmt.Fprintf(w, "  %-3s  %s  %7d  %6.2f min  %d min\n", h.Origin, h.Start.In(zone).Format("2006-01-02 15:04 MST"), h.Flights, h.Mean, h.Worst)
	}
	printMeanDelays(w, "Mean delay by rain, at the airport and in the hour in which flights left", found.Rain)
	printMeanDelays(w, "Mean delay of each airline", found.Airlines)
	printMeanDelays(w, "The worst routes with at least 100 flights", found.Routes)
	fmt.Fprintf(w, "\nThe stream, with the watermark %v behind and windows kept for %v:\n", s.Bound, s.Lateness)
	fmt.Fprintf(w, "  %s on time, %s late, %s dropped as too late\n", formatThousands(delays.OnTime), formatThousands(delays.Late), formatThousands(delays.Dropped))
	verb := "are"
	if found.Cancelled == 1 {
		verb = "is"
	}
	fmt.Fprintf(w, "  %s never left, and %s left out\n", pluralize(found.Cancelled, "flight"), verb)
	if n := len(found.BadRows); n > 0 {
		b := found.BadRows[0]
		fmt.Fprintf(w, "  %s could not be read; one is at %s:%d:%d: %s\n", pluralize(int64(n), "row"), b.File, b.Line, b.Column, b.Reason)
	}
	fmt.Fprintf(w, "\n%s in %v\n  %s\n  %s (open it in a browser)\n", pluralize(int64(len(found.Hours)), "result"), elapsed.Round(time.Millisecond), csv, page)
	return nil
}

// pluralize formats a count with a singular or plural noun.
func pluralize(n int64, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return formatThousands(n) + " " + noun
}

// printMeanDelays prints mean delays, the largest first.
func printMeanDelays(w io.Writer, title string, rows []Delays) {
	slices.SortFunc(rows, func(a, b Delays) int { return compareByMeanDelay(b, a) })
	fmt.Fprintf(w, "\n%s:\n", title)
	for _, r := range rows {
		fmt.Fprintf(w, "  %-27s  %7s flights  %6.2f min\n", r.Key, formatThousands(int64(r.Value.Flights)), r.Value.Mean())
	}
}

type groupingReport = runners.GroupingReport

// writeFileAtomically writes a file atomically.
func writeFileAtomically(path string, content func(io.Writer) error) error {
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	if err := errors.Join(content(f), f.Chmod(0o644), f.Close()); err != nil {
		return fmt.Errorf("writing %s: %w", path, err)
	}
	return os.Rename(f.Name(), path)
}

// formatThousands formats n with thousands separators.
func formatThousands(n int64) string {
	s := fmt.Sprint(n)
	var b strings.Builder
	for i, r := range s {
		if i > 0 && (len(s)-i)%3 == 0 && s[i-1] != '-' {
			b.WriteByte(',')
		}
		b.WriteRune(r)
	}
	return b.String()
}
