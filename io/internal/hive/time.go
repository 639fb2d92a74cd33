package hive

import (
	"fmt"
	"strings"
	"time"
)

// timeLayouts cover the dates and timestamps of Spark, pyarrow and DuckDB. Parsing accepts a fraction after the seconds.
var timeLayouts = []string{
	time.DateOnly, time.DateTime, "2006-01-02 15:04:05Z07:00", "2006-01-02 15:04:05Z0700", "2006-01-02 15:04:05Z07",
	"2006-01-02 15:04", "2006-01-02 15", "2006-01",
}

// ParseTime parses a partition value that is a date or a timestamp. A value without a UTC offset is interpreted in the
// given time zone.
func ParseTime(value string, zone *time.Location) (time.Time, error) {
	text := strings.Replace(value, "T", " ", 1)
	for _, layout := range timeLayouts {
		if t, err := time.ParseInLocation(layout, text, zone); err == nil {
			return t, nil
		}
	}
	return time.Time{}, fmt.Errorf("%q is not a date or timestamp such as 2024-03-01 or 2024-03-01 12:00:00", value)
}
