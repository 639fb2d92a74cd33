package clickhouseio

import (
	"context"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // the zone of a column decides which times it holds, and a container may have no zone database
)

// A timeRange has the first and the last second of a type, in UTC.
type timeRange struct{ first, last time.Time }

func rangeOf(first, last string) timeRange {
	from, _ := time.Parse(time.DateTime, first)
	to, _ := time.Parse(time.DateTime, last)
	return timeRange{from, to}
}

func (r timeRange) contains(at time.Time) bool {
	return at.Unix() >= r.first.Unix() && at.Unix() <= r.last.Unix()
}

// The widest range omits the zero time.Time, which stands for a missing time.
var extendedRanges = []timeRange{
	rangeOf("0001-01-02 00:00:00", "9999-12-31 23:59:59"),
	rangeOf("1900-01-01 00:00:00", "2299-12-31 23:59:59"),
	rangeOf("1925-01-01 00:00:00", "2282-12-31 23:59:59"),
}

// timeTypes has the ranges that each type has had in some version, widest first, and the SQL that parses a time as an
// insert does.
var timeTypes = map[string]struct {
	parse  string
	ranges []timeRange
}{
	"Date":       {"toDate('%.10s')", []timeRange{rangeOf("1970-01-01 00:00:00", "2149-06-06 23:59:59"), rangeOf("1970-01-01 00:00:00", "2105-12-31 23:59:59")}},
	"DateTime":   {"parseDateTimeBestEffort('%s', 'UTC')", []timeRange{rangeOf("1970-01-01 00:00:00", "2106-02-07 06:28:15"), rangeOf("1970-01-01 00:00:00", "2105-12-31 23:59:59")}},
	"Date32":     {"toDate32('%.10s')", extendedRanges},
	"DateTime64": {"parseDateTime64BestEffort('%s', 0, 'UTC')", extendedRanges},
}

var timeTypeName = regexp.MustCompile(`\bDate(32|Time|Time64)?\b`)

// readTimeRanges returns the server's range for each type of time in the columns. No system table has the ranges, so it
// tries the ends of each.
func readTimeRanges(ctx context.Context, c *client, columns []columnInfo) (map[string]timeRange, error) {
	ranges := map[string]timeRange{}
	for _, column := range columns {
		for _, name := range timeTypeName.FindAllString(column.Type, -1) {
			if _, ok := ranges[name]; ok {
				continue
			}
			candidates := timeTypes[name].ranges
			for len(candidates) > 1 {
				ok, err := holdsRange(ctx, c, timeTypes[name].parse, candidates[0])
				if err != nil {
					return nil, err
				} else if ok {
					break
				}
				candidates = candidates[1:]
			}
			ranges[name] = candidates[0]
		}
	}
	return ranges, nil
}

func holdsRange(ctx context.Context, c *client, parse string, r timeRange) (bool, error) {
	var conditions []string
	for _, end := range []time.Time{r.first, r.last} {
		text := end.Format(time.DateTime)
		conditions = append(conditions, fmt.Sprintf("position('%s', toString("+parse+")) = 1", text, text))
	}
	rows, err := query[struct{}](ctx, c, "SELECT 1 WHERE "+strings.Join(conditions, " AND "))
	if e := (serverError{}); errors.As(err, &e) && e.code != "" && !e.isTemporary() {
		return false, nil // some versions refuse a time that others clamp
	}
	return len(rows) > 0, err
}

var errNotATime = errors.New("the value is not a date or time in ISO 8601; use a time.Time, or NULL for a missing time")

func dateConverter(valid timeRange) converter {
	return func(dst, value []byte) ([]byte, error) {
		at, _, ok := parseTime(string(textOf(value)))
		if !ok {
			return nil, errNotATime
		}
		if !valid.contains(wallClock(at, time.UTC)) {
			return nil, fmt.Errorf("the year or day is not between %s and %s; use a wider type, or NULL for a missing time",
				valid.first.Format(time.DateOnly), valid.last.Format(time.DateOnly))
		}
		return strconv.AppendQuote(dst, at.Format(time.DateOnly)), nil
	}
}

// timeConverter accepts times in ISO 8601, and Unix seconds for a DateTime. Whether a number for a DateTime64 counts
// seconds or ticks depends on the version of the server.
func timeConverter(typ string, arguments []string, rules valueRules) converter {
	valid := rules.ranges[typ]
	precision, _ := strconv.Atoi(arguments[0])
	tick := int(math.Pow10(9 - precision))
	if precision == 9 { // the limits of 64 bits
		valid.first = time.Unix(max(valid.first.Unix(), math.MinInt64/int64(time.Second)), 0).UTC()
		valid.last = time.Unix(min(valid.last.Unix(), math.MaxInt64/int64(time.Second)-1), 0).UTC()
	}

	zoneName := rules.zone
	if i := slices.IndexFunc(arguments, func(a string) bool { return strings.HasPrefix(a, "'") }); i >= 0 {
		zoneName = unquoteSQL(arguments[i])
	}
	zone := loadZone(zoneName)

	return func(dst, value []byte) ([]byte, error) {
		text := string(textOf(value))
		written, hasOffset, ok := parseTime(text)
		if !ok {
			seconds, err := strconv.ParseUint(text, 10, 32)
			if err != nil || typ != "DateTime" {
				return nil, errNotATime
			}
			return strconv.AppendUint(dst, seconds, 10), nil
		}

		at := written
		if !hasOffset {
			at = wallClock(written, zone)
			if !wallClock(at, time.UTC).Equal(written) {
				return nil, fmt.Errorf("the time zone %s skips this time, so the server would store another; add an offset to the value, or give the column the time zone 'UTC'", zoneName)
			}
		}
		if !valid.contains(at) {
			return nil, fmt.Errorf("the year or time is not between %s and %s; use a wider type, or NULL for a missing time",
				valid.first.In(zone).Format(time.RFC3339), valid.last.In(zone).Format(time.RFC3339))
		}
		if rules.isKey && at.Nanosecond()%tick != 0 {
			return nil, errTruncatedKey
		}

		// The server applies its own rules for the zone, so that the time reads back unchanged. It cannot parse an offset
		// with seconds, and old versions misread a local time before 1970.
		if !hasOffset && valid.contains(written) {
			return append(dst, value...), nil
		}
		return append(at.UTC().AppendFormat(append(dst, '"'), time.RFC3339Nano), '"'), nil
	}
}

// loadZone returns a zone of the server. Those that Go lacks have names such as Fixed/UTC+05:30:00.
func loadZone(name string) *time.Location {
	if zone, err := time.LoadLocation(name); err == nil {
		return zone
	}
	fixed, _ := time.Parse("Fixed/UTC-07:00:00", name)
	_, offset := fixed.Zone()
	return time.FixedZone(name, offset)
}

// wallClock returns the time in a zone that has the date and the time of day of at.
func wallClock(at time.Time, zone *time.Location) time.Time {
	year, month, day := at.Date()
	hour, minute, second := at.Clock()
	return time.Date(year, month, day, hour, minute, second, at.Nanosecond(), zone)
}

var timeLayouts = []string{
	time.RFC3339, time.DateOnly, "2006-01-02T15:04:05", time.DateTime,
	"2006-01-02 15:04:05Z07:00", "2006-01-02 15:04:05Z07", "2006-01-02T15:04:05Z07", "2006-01-02T15:04:05Z0700",
	"2006-01-02T15:04:05Z07:00:00", "2006-01-02 15:04:05Z07:00:00",
}

// parseTime returns a time without an offset as if it were in UTC.
func parseTime(text string) (at time.Time, hasOffset, ok bool) {
	for _, layout := range timeLayouts {
		if at, err := time.Parse(layout, text); err == nil {
			return at, strings.Contains(layout, "Z"), true
		}
	}
	return time.Time{}, false, false
}

func hasTimeOfDay(at time.Time) bool { return at.Hour()+at.Minute()+at.Second()+at.Nanosecond() > 0 }
