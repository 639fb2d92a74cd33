// Package expect is a naive reference implementation of the flights example, against which the tests compare the
// pipeline. It keeps all rows in memory and does not use the library.
package expect

import (
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/millrace/millrace/examples/flights/internal/report"
)

// Row is one flight that departed.
type Row struct {
	Scheduled time.Time // the scheduled departure, in UTC
	Origin    string
	Dest      string
	Carrier   string
	Flight    string
	Delay     int // actual minus scheduled departure, in minutes
}

// Departed returns the time at which the flight left.
func (r Row) Departed() time.Time {
	return r.Scheduled.Add(time.Duration(r.Delay) * time.Minute)
}

// Read parses a flights table in the format of package data. It returns the departed flights in order, and the
// number of cancelled flights.
func Read(r io.Reader) (rows []Row, cancelled int, err error) {
	cr := csv.NewReader(r)
	cr.ReuseRecord = true
	header, err := cr.Read()
	if err != nil {
		return nil, 0, fmt.Errorf("flights: header: %w", err)
	}
	if want := []string{"scheduled", "origin", "dest", "carrier", "flight", "delay"}; !slices.Equal(header, want) {
		return nil, 0, fmt.Errorf("flights: header %q, want %q", header, want)
	}
	for line := 2; ; line++ {
		record, err := cr.Read()
		if errors.Is(err, io.EOF) {
			return rows, cancelled, nil
		}
		if err != nil {
			return nil, 0, fmt.Errorf("flights: %w", err)
		}
		if record[5] == "" {
			cancelled++
			continue
		}
		row, err := parseRow(record)
		if err != nil {
			return nil, 0, fmt.Errorf("flights: line %d: %w", line, err)
		}
		rows = append(rows, row)
	}
}

// parseRow builds a Row from a CSV record.
func parseRow(record []string) (Row, error) {
	at, err := time.Parse(time.RFC3339, record[0])
	if err != nil {
		return Row{}, err
	}
	delay, err := strconv.Atoi(record[5])
	if err != nil {
		return Row{}, err
	}
	return Row{
		Scheduled: at.UTC(),
		Origin:    record[1],
		Dest:      record[2],
		Carrier:   record[3],
		Flight:    record[4],
		Delay:     delay,
	}, nil
}

// windowStart returns the start of the window that contains t. Windows are aligned with the
// Unix epoch.
func windowStart(t time.Time, window time.Duration) time.Time {
	ns := t.UnixNano()
	into := ns % int64(window)
	if into < 0 {
		into += int64(window)
	}
	return time.Unix(0, ns-into).UTC()
}

// Hours returns the result of every window of every airport, sorted by start, then by
// airport. It does not depend on the order of the rows.
func Hours(rows []Row, window time.Duration) []report.Hour {
	type key struct {
		start  time.Time
		origin string
	}
	groups := make(map[key][]int) // the delays
	for _, r := range rows {
		k := key{windowStart(r.Scheduled, window), r.Origin}
		groups[k] = append(groups[k], r.Delay)
	}
	hours := make([]report.Hour, 0, len(groups))
	for k, delays := range groups {
		sum := 0
		for _, d := range delays {
			sum += d
		}
		hours = append(hours, report.Hour{
			Origin:  k.origin,
			Start:   k.start,
			End:     k.start.Add(window),
			Flights: len(delays),
			Mean:    float64(sum) / float64(len(delays)),
			Worst:   slices.Max(delays),
		})
	}
	slices.SortFunc(hours, func(a, b report.Hour) int {
		if c := a.Start.Compare(b.Start); c != 0 {
			return c
		}
		if a.Origin < b.Origin {
			return -1
		}
		return 1
	})
	return hours
}

// Arrival classifies a row as on time, late or dropped.
type Arrival int

const (
	OnTime  Arrival = iota // before the watermark reached the end of the window
	Late                   // within the allowed lateness
	Dropped                // after the window expired
)

// Arrivals classifies each row, assuming that rows arrive in order. The watermark is the latest scheduled time of
// the preceding rows minus bound; the first row is always on time. A row is late once the watermark reaches the end
// of its window, and dropped once the watermark reaches that end plus lateness.
func Arrivals(rows []Row, window, bound, lateness time.Duration) []Arrival {
	arrivals := make([]Arrival, len(rows))
	var latest time.Time
	for i, r := range rows {
		if i == 0 {
			latest = r.Scheduled
			continue // on time
		}
		watermark := latest.Add(-bound)
		end := windowStart(r.Scheduled, window).Add(window)
		switch {
		case watermark.Before(end):
			arrivals[i] = OnTime
		case watermark.Before(end.Add(lateness)):
			arrivals[i] = Late
		default:
			arrivals[i] = Dropped
		}
		if r.Scheduled.After(latest) {
			latest = r.Scheduled
		}
	}
	return arrivals
}

// Timing counts the rows that are on time, late and dropped, according to Arrivals.
func Timing(rows []Row, window, bound, lateness time.Duration) (onTime, late, dropped int) {
	for _, a := range Arrivals(rows, window, bound, lateness) {
		switch a {
		case OnTime:
			onTime++
		case Late:
			late++
		case Dropped:
			dropped++
		}
	}
	return onTime, late, dropped
}
