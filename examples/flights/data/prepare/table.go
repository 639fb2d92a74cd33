package main

import (
	"bufio"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"
)

// header names the columns of the prepared file.
const header = "scheduled,origin,dest,carrier,flight,delay"

// flight is one row of the source.
type flight struct {
	scheduled                     time.Time
	origin, dest, carrier, number string
	left                          bool // false if cancelled
	delay                         int  // in minutes; valid only if left is set
}

// departureTime returns the time at which the flight left.
func (f flight) departureTime() time.Time {
	return f.scheduled.Add(time.Duration(f.delay) * time.Minute)
}

// prepareFlights writes the flights in order of actual departure.
func prepareFlights(w io.Writer, source io.Reader) (rows int, err error) {
	flights, err := readFlights(source)
	if err != nil {
		return 0, err
	}
	sortByDeparture(flights)
	return len(flights), writeFlights(w, flights)
}

// readHeader reads a table's header, which must contain the wanted columns. It returns a row reader and the index of
// each column.
func readHeader(r io.Reader, wanted ...string) (rows *csv.Reader, column map[string]int, err error) {
	rows = csv.NewReader(r)
	rows.ReuseRecord = true
	names, err := rows.Read()
	if err != nil {
		return nil, nil, err
	}
	column = make(map[string]int)
	for i, name := range names {
		column[name] = i
	}
	for _, name := range wanted {
		if _, ok := column[name]; !ok {
			return nil, nil, fmt.Errorf("no column %q", name)
		}
	}
	return rows, column, nil
}

// readFlights parses the source table, preserving its order.
func readFlights(r io.Reader) ([]flight, error) {
	cr, column, err := readHeader(r, "dep_time", "dep_delay", "carrier", "flight", "origin", "dest", "minute", "time_hour")
	if err != nil {
		return nil, err
	}
	var flights []flight
	for {
		record, err := cr.Read()
		if errors.Is(err, io.EOF) {
			return flights, nil
		}
		if err != nil {
			return nil, err
		}
		f, err := parseFlight(func(name string) string { return record[column[name]] })
		if err != nil {
			line, _ := cr.FieldPos(0)
			return nil, fmt.Errorf("line %d: %w", line, err)
		}
		flights = append(flights, f)
	}
}

// parseFlight builds a flight from a row. The get function returns a column's value.
func parseFlight(get func(string) string) (flight, error) {
	f := flight{
		origin:  get("origin"),
		dest:    get("dest"),
		carrier: get("carrier"),
		number:  get("flight"),
		left:    !isMissing(get("dep_time")),
	}
	hour, err := time.Parse(time.RFC3339, get("time_hour"))
	if err != nil {
		return flight{}, err
	}
	minute, err := strconv.Atoi(get("minute"))
	if err != nil {
		return flight{}, err
	}
	f.scheduled = hour.UTC().Add(time.Duration(minute) * time.Minute)
	if !f.left {
		return f, nil
	}
	f.delay, err = strconv.Atoi(get("dep_delay"))
	return f, err
}

// isMissing reports whether a CSV field has no value.
func isMissing(cell string) bool { return cell == "" || cell == "NA" }

// sortByDeparture stably sorts flights by actual departure, with cancelled flights last.
func sortByDeparture(flights []flight) {
	slices.SortStableFunc(flights, func(a, b flight) int {
		switch {
		case a.left && b.left:
			return a.departureTime().Compare(b.departureTime())
		case a.left:
			return -1
		case b.left:
			return 1
		}
		return 0
	})
}

// writeFlights writes the flights in the output format.
func writeFlights(w io.Writer, flights []flight) error {
	bw := bufio.NewWriter(w)
	fmt.Fprintln(bw, header)
	for _, f := range flights {
		delay := ""
		if f.left {
			delay = strconv.Itoa(f.delay)
		}
		fmt.Fprintf(bw, "%s,%s,%s,%s,%s,%s\n",
			f.scheduled.Format(time.RFC3339), f.origin, f.dest, f.carrier, f.number, delay)
	}
	return bw.Flush()
}
