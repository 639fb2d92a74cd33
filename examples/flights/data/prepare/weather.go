package main

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"
)

// A weatherReading is a row of the weather table: an airport's precipitation in one hour.
type weatherReading struct {
	hour           time.Time
	origin, precip string
}

// prepareWeather writes the weather columns that the example needs, sorted by hour and airport.
func prepareWeather(w io.Writer, source io.Reader) (rows int, err error) {
	readings, err := readWeather(source)
	if err != nil {
		return 0, err
	}
	slices.SortFunc(readings, func(a, b weatherReading) int {
		return cmp.Or(a.hour.Compare(b.hour), cmp.Compare(a.origin, b.origin))
	})
	bw := bufio.NewWriter(w)
	fmt.Fprintln(bw, "hour,origin,precip")
	for _, r := range readings {
		fmt.Fprintf(bw, "%s,%s,%s\n", r.hour.Format(time.RFC3339), r.origin, r.precip)
	}
	return len(readings), bw.Flush()
}

// readWeather parses the source table. It uses the UTC column time_hour, and ignores year, month, day and hour,
// which are in New York time.
func readWeather(r io.Reader) (readings []weatherReading, err error) {
	cr, column, err := readHeader(r, "time_hour", "origin", "precip")
	if err != nil {
		return nil, err
	}
	for {
		record, err := cr.Read()
		if errors.Is(err, io.EOF) {
			return readings, nil
		}
		if err != nil {
			return nil, err
		}
		hour, err := time.Parse(time.RFC3339, record[column["time_hour"]])
		if err == nil {
			_, err = strconv.ParseFloat(record[column["precip"]], 64)
		}
		if err != nil {
			line, _ := cr.FieldPos(0)
			return nil, fmt.Errorf("line %d: %w", line, err)
		}
		readings = append(readings, weatherReading{hour.UTC(), record[column["origin"]], record[column["precip"]]})
	}
}
