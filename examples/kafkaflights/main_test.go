package main

import (
	"encoding/csv"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/examples/flights/data"
)

// The means in the output topic must match those computed by a plain loop over the table.
func TestResultsMatchALoop(t *testing.T) {
	const n = 60_000 // until March
	var out strings.Builder
	if err := run(t.Context(), &out, Settings{Flights: n}, millrace.Options{Logger: slog.New(slog.DiscardHandler)}); err != nil {
		t.Fatalf("%v\n%s", err, out.String())
	}
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	want := referenceMeans(t, n)
	if got := lines[1 : len(lines)-1]; !slices.Equal(got, want) {
		t.Errorf("printed\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func referenceMeans(t *testing.T, n int) (lines []string) {
	table, err := data.Open("")
	if err != nil {
		t.Fatal(err)
	}
	defer table.Close()
	rows := csv.NewReader(table)
	sum, flights := map[string]int{}, map[string]int{}
	for n > 0 {
		row, err := rows.Read()
		if err == io.EOF {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		if delay, err := strconv.Atoi(row[5]); err == nil { // not the heading, nor a flight that never left
			at, err := time.Parse(time.RFC3339, row[0])
			if err != nil {
				t.Fatal(err)
			}
			key := at.In(newYork).Format("2006-01") + "  " + row[1]
			sum[key] += delay
			flights[key]++
			n--
		}
	}
	for key := range sum {
		lines = append(lines, fmt.Sprintf("%s  %5.1f min late on average", key, float64(sum[key])/float64(flights[key])))
	}
	slices.Sort(lines)
	return lines
}
