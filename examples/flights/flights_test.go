package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/examples/flights/data"
	"github.com/millrace/millrace/examples/flights/internal/expect"
	"github.com/millrace/millrace/examples/flights/internal/report"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/local"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// writeTable writes the flights table to path: the whole year, or only the first weeks in a quick test run.
func writeTable(path string) error {
	r, err := data.Open("")
	if err != nil {
		return err
	}
	defer r.Close()
	table, err := io.ReadAll(io.LimitReader(r, thorough.Size[int64](2<<20, math.MaxInt64)))
	if err != nil {
		return err
	}
	return os.WriteFile(path, table[:bytes.LastIndexByte(table, '\n')+1], 0o600)
}

// inputFlagValue returns a value for -input. In a thorough test run it is empty, which selects the whole year. In a quick run it
// is the path of a file with the first weeks.
func inputFlagValue(t *testing.T) (path string) {
	t.Helper()
	if thorough.Full() {
		return ""
	}
	path = filepath.Join(t.TempDir(), "flights.csv")
	if err := writeTable(path); err != nil {
		t.Fatal(err)
	}
	return path
}

func rows(t *testing.T, input string) []expect.Row {
	t.Helper()
	r, err := data.Open(input)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	rows, _, err := expect.Read(r)
	if err != nil {
		t.Fatal(err)
	}
	return rows
}

// runWith runs the example with the embedded tables.
func runWith(t *testing.T, r direct.Runner, s Settings, build func(*model.Pipeline, Settings) model.PCollection[Results]) (*Results, runners.GroupingReport) {
	t.Helper()
	dir := t.TempDir()
	if err := errors.Join(
		extractEmbeddedTable(&s.Input, filepath.Join(dir, "flights.csv.gz"), data.Compressed()),
		extractEmbeddedTable(&s.Weather, filepath.Join(dir, "weather.csv.gz"), data.Weather()),
		extractEmbeddedTable(&s.Airlines, filepath.Join(dir, "airlines.csv"), data.Airlines()),
	); err != nil {
		t.Fatal(err)
	}
	var p model.Pipeline
	found := new(Results)
	transforms.ForEach(build(&p, s), func(r Results) { *found = r })
	rep, err := r.Run(context.Background(), &p)
	if err != nil {
		t.Fatal(err)
	}
	if len(rep.DataWarnings) > 0 {
		t.Errorf("the job has the data warnings %+v", rep.DataWarnings)
	}
	return found, rep.Grouping(grouping)
}

// buildHours builds a pipeline that computes only the hourly results.
func buildHours(p *model.Pipeline, s Settings) model.PCollection[Results] {
	departed, cancelled, bad := Read(p, s)
	return mergePartialResults(partialResultsForAllRows(Hourly(departed, s), cancelled, bad)...)
}

// hoursAsCSV returns hours formatted and ordered as in the CSV file.
func hoursAsCSV(t *testing.T, hours []report.Hour) string {
	t.Helper()
	var b bytes.Buffer
	if err := report.WriteCSV(&b, hours); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestEveryFlightIsInItsHourWhateverTheParallelism(t *testing.T) {
	want := hoursAsCSV(t, expect.Hours(rows(t, ""), time.Hour))
	parallelisms := []int{1, 2, 5}
	if thorough.Quick() {
		parallelisms = parallelisms[1:2]
	}
	for _, parallelism := range parallelisms {
		found, delays := runWith(t, direct.Runner{Parallelism: parallelism},
			Settings{Window: time.Hour, Bound: time.Hour, Lateness: 24 * time.Hour}, buildHours)
		if len(found.Hours) != 19_434 {
			t.Errorf("parallelism %d: %d hours, want 19,434", parallelism, len(found.Hours))
		}
		if diff := cmp.Diff(strings.Split(want, "\n"), strings.Split(hoursAsCSV(t, found.Hours), "\n")); diff != "" {
			t.Errorf("parallelism %d: hours differ from the plain computation's (-want +got):\n%.2000s", parallelism, diff)
		}
		if delays.Dropped != 0 || delays.OnTime+delays.Late != 328_521 {
			t.Errorf("parallelism %d: %d on time, %d late, %d dropped; none may be lost of 328,521", parallelism, delays.OnTime, delays.Late, delays.Dropped)
		}
		if found.Cancelled != 8_255 || len(found.BadRows) != 0 {
			t.Errorf("parallelism %d: %d cancelled, want 8,255; %d bad rows, want none", parallelism, found.Cancelled, len(found.BadRows))
		}
	}
}

// The watermark advances after every flight, so the counts of on-time, late and dropped flights must exactly match
// those that the lateness rules predict.
func TestWatermarkAfterEveryFlight(t *testing.T) {
	if testing.Short() {
		t.Skip("reads a whole year one flight at a time; run without -short to enable")
	}
	in := inputFlagValue(t)
	all := rows(t, in)
	bound, lateness := time.Hour, 3*time.Hour
	found, delays := runWith(t, direct.Runner{Parallelism: 1, SourceBatch: 1},
		Settings{Input: in, Window: time.Hour, Bound: bound, Lateness: lateness}, buildHours)
	if in == "" && (delays.OnTime != 312_497 || delays.Late != 15_315 || delays.Dropped != 709) {
		t.Errorf("%d on time, %d late, %d dropped; want 312,497, 15,315 and 709", delays.OnTime, delays.Late, delays.Dropped)
	}
	var kept []expect.Row
	n := map[expect.Arrival]int64{}
	for i, a := range expect.Arrivals(all, time.Hour, bound, lateness) {
		if n[a]++; a != expect.Dropped {
			kept = append(kept, all[i])
		}
	}
	if delays.OnTime != n[expect.OnTime] || delays.Late != n[expect.Late] || delays.Dropped != n[expect.Dropped] || delays.Dropped == 0 {
		t.Errorf("%d on time, %d late, %d dropped; the lateness rules predict %v", delays.OnTime, delays.Late, delays.Dropped, n)
	}
	want := hoursAsCSV(t, expect.Hours(kept, time.Hour))
	if diff := cmp.Diff(strings.Split(want, "\n"), strings.Split(hoursAsCSV(t, found.Hours), "\n")); diff != "" {
		t.Errorf("hours differ from those of the flights that were not dropped (-want +got):\n%.2000s", diff)
	}
}

// A lockedBuffer is a buffer for a program's output that is safe for concurrent writes.
type lockedBuffer struct {
	mu sync.Mutex
	bytes.Buffer
}

func (t *lockedBuffer) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.Buffer.Write(b)
}

func TestProgramPrintsAndWritesResults(t *testing.T) {
	out := filepath.Join(t.TempDir(), "made", "by the program")
	var stdout, stderr lockedBuffer
	if code := program(&stdout, &stderr).Run([]string{"-out", out, "-parallelism", "2"}, &stdout, &stderr); code != local.ExitOK {
		t.Fatalf("exit code %d:\n%s", code, stderr.String())
	}
	for _, want := range []string{
		"EWR  117,596", "JFK  109,416", "LGA  101,509",
		"LGA  2013-09-02 16:00 EDT       13  250.31 min", // 20:00 in UTC, 4 pm on the page
		"heavy                            626 flights   33.78 min",
		"ExpressJet Airlines Inc.      51,356 flights   19.96 min",
		"EWR to TYS                       314 flights   41.8",
		"0 dropped", "8,255 flights never left", "19,434 results",
	} {
		if !strings.Contains(stdout.String(), want) {
			t.Errorf("stdout lacks %q:\n%s", want, stdout.String())
		}
	}
	if !strings.Contains(stderr.String(), "Flights: 336776 elements, 100%") {
		t.Errorf("stderr shows no progress:\n%s", stderr.String())
	}
	csv, err := os.ReadFile(filepath.Join(out, "hours.csv"))
	if err != nil || bytes.Count(csv, []byte("\n")) != 19_435 {
		t.Errorf("hours.csv: %d lines, want 19,434 and a header; %v", bytes.Count(csv, []byte("\n")), err)
	}
	page, err := os.ReadFile(filepath.Join(out, "flights.html"))
	if err != nil || !bytes.Contains(page, []byte("</html>")) {
		t.Errorf("flights.html is incomplete: %v", err)
	}
}

func TestWrongValuesSayWhatIsAllowed(t *testing.T) {
	for _, tc := range []struct{ args, says string }{
		{"-window=0s", "at least 1m0s"},
		{"-window=hour", "such as 15m"},
		{"-bound=-1h", "at least 0s"},
		{"-lateness=soon", "at least 0s"},
		{"-parallelism=0", "at least 1"},
		{"-runner=moon", "links only the direct runner"},
		{"flights.csv", "flights takes only flags"},
	} {
		var stderr bytes.Buffer
		if code := program(&stderr, &stderr).Run([]string{tc.args}, &stderr, &stderr); code != local.ExitUsage || !strings.Contains(stderr.String(), tc.says) {
			t.Errorf("%s: exit code %d, and the message should contain %q:\n%s", tc.args, code, tc.says, stderr.String())
		}
	}
}

func TestInputThatCannotBeRead(t *testing.T) {
	dir := t.TempDir()
	bad := filepath.Join(dir, "bad.csv")
	content := "scheduled,origin,dest,carrier,delay\n2013-01-01T10:15:00Z,EWR,IAH,ZZ,2\nyesterday,LGA,IAH,UA,4\n2013-01-01T10:20:00Z,JFK,MIA,AA,\n"
	if err := os.WriteFile(bad, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	var stdout, stderr bytes.Buffer
	if code := program(&stdout, &stderr).Run([]string{"-out", dir, "-input", bad}, &stdout, &stderr); code != local.ExitOK {
		t.Fatalf("exit code %d:\n%s", code, stderr.String())
	}
	for _, want := range []string{"1 row could not be read", "bad.csv:3:1", "1 flight never left", "1 result in", "  ZZ  "} {
		if !strings.Contains(stdout.String(), want) {
			t.Errorf("stdout lacks %q:\n%s", want, stdout.String())
		}
	}
	stderr.Reset()
	if code := program(&stdout, &stderr).Run([]string{"-out", dir, "-input", filepath.Join(dir, "none*.csv")}, &stdout, &stderr); code != local.ExitFailed || !strings.Contains(stderr.String(), "none*.csv") {
		t.Errorf("a missing input: exit code %d, %s", code, stderr.String())
	}
}
