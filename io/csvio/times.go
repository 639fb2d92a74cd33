package csvio

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/io/internal/timetext"
)

// timeCodecs returns the codecs for a time layout; "" means RFC 3339. It returns an error if the layout does not
// round-trip.
func timeCodecs(layout string, defaults timeDefaults) (codecPair, error) {
	switch layout {
	case "":
		return codecsOf(parseRFC3339, appendRFC3339, true), nil
	case "unix":
		return epochCodecs(1), nil
	case "unixms":
		return epochCodecs(1_000), nil
	case "unixus":
		return epochCodecs(1_000_000), nil
	}
	millis := strings.HasSuffix(layout, "5:000") // package time would treat ":000" as a literal, not as milliseconds
	if millis {
		layout = strings.TrimSuffix(layout, ":000")
	}
	elements := tokenizeLayout(layout)
	if err := checkLayout(layout, elements); err != nil {
		return codecPair{}, err
	}
	t := timeLayout{layout: layout, zoneResolution: zoneResolution(elements), zone: time.UTC, hasColonMillis: millis}
	zoneless := t.zoneResolution == 0 && !impliesUTC(elements)
	if zoneless && defaults.zone != nil {
		t.zone, t.cachedZonePeriod = defaults.zone, new(atomic.Pointer[zonePeriod])
	}
	kinds := map[string]bool{}
	for _, e := range elements {
		kinds[e.kind] = true
		t.hasTwoDigitYear = t.hasTwoDigitYear || e.text == "06"
		t.hasFourDigitYear = t.hasFourDigitYear || e.text == "2006"
		t.hasZoneName = t.hasZoneName || e.text == "MST"
		t.hasHour = t.hasHour || strings.HasPrefix(e.kind, "hour")
	}
	yearless := kinds["month"] && kinds["day"] && !kinds["year"]
	if yearless {
		t.yearReferenceDate = defaults.yearReferenceDate
	}
	c := codecsOf(t.parse, t.append, true)
	c.value.lacksYear, c.pointer.lacksYear = yearless, yearless
	c.value.lacksZone, c.pointer.lacksZone = zoneless, zoneless
	return c, nil
}

// A timeLayout parses and formats times with a validated layout.
type timeLayout struct {
	layout string
	// zoneResolution is the precision of the layout's zone offset. If it is 0, the layout has no offset, and the zone field
	// supplies the time zone.
	zoneResolution time.Duration
	zone           *time.Location
	// cachedZonePeriod caches the zone period of the last parsed time. It is nil for UTC.
	cachedZonePeriod *atomic.Pointer[zonePeriod]
	// These fields report whether the layout has a two-digit year, a four-digit year, a zone name and an hour,
	// respectively.
	hasTwoDigitYear, hasFourDigitYear, hasZoneName, hasHour bool
	// hasColonMillis is set if a colon and milliseconds follow the layout.
	hasColonMillis bool
	// yearReferenceDate, if not zero, supplies the year for dates without one.
	yearReferenceDate time.Time
}

// parse parses a cell as a time. It ignores the machine's time zone, so that results are the same on every machine.
func (l *timeLayout) parse(cell []byte) (time.Time, error) {
	text, millis, millisValid := cell, int64(0), true
	if l.hasColonMillis {
		text, millis, millisValid = cutMillis(cell)
	}
	t, err := time.ParseInLocation(l.layout, unsafeString(text), time.UTC) // unsafeString is safe: package time copies the zone name that it retains
	nextDay := false
	if err != nil {
		var ok bool
		if t, nextDay, ok = parseLenient(l.layout, text); ok && (!nextDay || millis == 0) {
			err = nil
		}
	}
	if err != nil || !millisValid {
		layout := l.layout
		if l.hasColonMillis {
			layout += ":000"
		}
		return time.Time{}, invalidTimeError(cell, "a time like "+strconv.Quote(layout), err)
	}
	if !l.yearReferenceDate.IsZero() {
		t = filesource.WithYear(t, l.yearReferenceDate)
	}
	if nextDay {
		t = t.Add(24 * time.Hour)
	}
	if millis != 0 {
		t = t.Add(time.Duration(millis) * time.Millisecond)
	}
	if l.zone != time.UTC {
		return l.interpretInZone(cell, t)
	}
	return t, nil
}

func (l *timeLayout) append(dst []byte, t time.Time) ([]byte, error) {
	if l.zoneResolution == 0 {
		t = t.In(l.zone)
	} else {
		t = inRepresentableZone(t, l.zoneResolution)
	}
	switch year := t.Year(); {
	case l.hasTwoDigitYear && !l.hasFourDigitYear && (year < 1969 || year > 2068):
		return dst, fmt.Errorf("year %d does not fit the two-digit year of layout %q, which covers 1969 to 2068; write 2006 in the layout instead of 06", year, l.layout)
	case l.hasFourDigitYear && (year < 0 || year > 9999):
		return dst, fmt.Errorf("year %d does not fit the four-digit year of layout %q", year, l.layout)
	}
	from := len(dst)
	dst = l.format(dst, t)
	if l.hasZoneName {
		if _, err := l.parse(dst[from:]); err != nil { // zone names are arbitrary and may not parse
			dst = l.format(dst[:from], t.UTC())
		}
	}
	return dst, nil
}

func (l *timeLayout) format(dst []byte, t time.Time) []byte {
	dst = t.AppendFormat(dst, l.layout)
	if l.hasColonMillis {
		dst = t.AppendFormat(dst, ".000")
		dst[len(dst)-len(".000")] = ':'
	}
	return dst
}

// cutMillis removes a trailing colon and milliseconds from cell.
func cutMillis(cell []byte) (rest []byte, millis int64, ok bool) {
	i := bytes.LastIndexByte(cell, ':')
	if i < 0 || !allDigits(cell[i+1:]) || len(cell[i+1:]) > 3 {
		return cell, 0, false
	}
	millis, _ = parseShortInt(cell[i+1:])
	return cell[:i], millis, true
}

// parseLenient parses unambiguous forms that package time rejects: "pm" for "PM" and vice versa, and 24:00. For
// 24:00 it returns the start of the day and sets nextDay.
func parseLenient(layout string, cell []byte) (t time.Time, nextDay, ok bool) {
	for _, swap := range [][2]string{{"PM", "pm"}, {"pm", "PM"}} {
		if strings.Contains(layout, swap[0]) {
			t, err := time.ParseInLocation(strings.Replace(layout, swap[0], swap[1], 1), unsafeString(cell), time.UTC)
			return t, false, err == nil
		}
	}
	var parseErr *time.ParseError
	if _, err := time.ParseInLocation(layout, unsafeString(cell), time.UTC); !errors.As(err, &parseErr) || parseErr.LayoutElem != "15" {
		return t, false, false
	}
	end := len(cell) - len(parseErr.ValueElem) // end of the hour field
	if end < 2 || string(cell[end-2:end]) != "24" {
		return t, false, false
	}
	t, err := time.ParseInLocation(layout, string(cell[:end-2])+"00"+parseErr.ValueElem, time.UTC)
	return t, true, err == nil && t.Minute() == 0 && t.Second() == 0 && t.Nanosecond() == 0
}

// inRepresentableZone returns t unchanged if its UTC offset is a multiple of the given resolution, and t in UTC
// otherwise.
func inRepresentableZone(t time.Time, resolution time.Duration) time.Time {
	if _, offset := t.Zone(); time.Duration(offset)*time.Second%resolution != 0 {
		return t.UTC()
	}
	return t
}

func appendRFC3339(dst []byte, t time.Time) ([]byte, error) {
	return inRepresentableZone(t, time.Minute).AppendText(dst)
}

const rfc3339Expectation = "an RFC 3339 time; for another format, specify the layout in the field's tag"

func parseRFC3339(cell []byte) (time.Time, error) {
	if t, ok := timetext.ParseUTC(cell); ok {
		return t, nil
	}
	t, err := time.ParseInLocation(time.RFC3339, unsafeString(cell), time.UTC)
	if err == nil {
		return t, nil
	}
	if t, ok := parseLenientRFC3339(cell); ok {
		return t, nil
	}
	if t, nextDay, ok := parseLenient(time.RFC3339, bytes.Replace(cell, []byte{' '}, []byte{'T'}, 1)); ok && nextDay {
		return t.Add(24 * time.Hour), nil
	}
	return time.Time{}, invalidTimeError(cell, rfc3339Expectation, err)
}

// parseLenientRFC3339 parses forms that RFC 3339 allows but package time rejects: lower-case letters, a space
// between date and time, and leap seconds, which become the following second.
func parseLenientRFC3339(cell []byte) (t time.Time, ok bool) {
	const date, seconds = len("2006-01-02"), len("2006-01-02T15:04:")
	if len(cell) <= seconds+2 {
		return time.Time{}, false
	}
	c, last := bytes.Clone(cell), len(cell)-1
	if c[date] == 't' || c[date] == ' ' {
		c[date] = 'T'
	}
	if c[last] == 'z' {
		c[last] = 'Z'
	}
	leap := string(c[seconds:seconds+2]) == "60"
	if leap {
		copy(c[seconds:], "59")
	}
	t, err := time.ParseInLocation(time.RFC3339, unsafeString(c), time.UTC)
	if err != nil || !leap {
		return t, err == nil
	}
	t = t.Add(time.Second)
	utc := t.UTC()
	return t, utc.Day() == 1 && utc.Hour() == 0 && utc.Minute() == 0 && utc.Second() == 0 // leap seconds occur only at the end of a month
}

// invalidTimeError is like [parseError] but gives more detail for a well-formed time that is out of range, such as February
// 30.
func invalidTimeError(cell []byte, kind string, err error) error {
	var p *time.ParseError
	if len(cell) > 0 && errors.As(err, &p) && strings.HasSuffix(p.Message, "out of range") {
		return fmt.Errorf("%s is not a valid time: %s%s", quoteCell(cell), strings.TrimPrefix(p.Message, ": "), layoutAdviceFor(cell))
	}
	kind += layoutAdviceFor(cell)
	return parseError[time.Time](cell, kind, err)
}

// minUnixSeconds and maxUnixSeconds bound the years 0 to 9999 in Unix seconds, with a day's margin for zone offsets. An epoch
// value outside this range has the wrong unit.
const minUnixSeconds, maxUnixSeconds = -62167219200 - secondsPerDay, 253402300799 + secondsPerDay

// epochUnitError returns the error for an epoch value n that is too large for its unit.
func epochUnitError(cell []byte, n, perSecond int64) error {
	for _, u := range []struct {
		perSecond    int64
		name, advice string
	}{{1e3, "milliseconds", "write layout=unixms"}, {1e6, "microseconds", "write layout=unixus"}, {1e9, "nanoseconds", "make the field an int64"}} {
		if seconds := n / u.perSecond; u.perSecond > perSecond && seconds <= maxUnixSeconds && seconds >= minUnixSeconds {
			return fmt.Errorf("timestamp %s is outside the years 0 to 9999; interpreted as %s, it would be %s: %s", quoteCell(cell), u.name, time.Unix(seconds, 0).UTC().Format(time.RFC3339), u.advice)
		}
	}
	return fmt.Errorf("timestamp %s is outside the years 0 to 9999", quoteCell(cell))
}

// epochCodecs returns codecs for Unix times with perSecond units per second.
func epochCodecs(perSecond int64) codecPair {
	part := int64(time.Second) / perSecond
	parse := func(cell []byte) (time.Time, error) {
		integerPart, fraction, point := bytes.Cut(cell, []byte{'.'})
		n, err := strconv.ParseInt(unsafeString(integerPart), 10, 64)
		if err != nil || point && !allDigits(fraction) {
			if _, e := strconv.ParseFloat(unsafeString(cell), 64); e == nil && bytes.ContainsAny(cell, "eE") {
				return time.Time{}, fmt.Errorf("%s has an exponent and may have lost digits; write the number in full (in a spreadsheet, format the column as a number)", quoteCell(cell))
			}
			return time.Time{}, parseError[time.Time](cell, "a Unix timestamp", err)
		}
		seconds, nanoseconds := n/perSecond, int64(0)
		if seconds > maxUnixSeconds || seconds < minUnixSeconds {
			return time.Time{}, epochUnitError(cell, n, perSecond)
		}
		for i, placeValue := 0, part/10; i < len(fraction) && placeValue > 0; i, placeValue = i+1, placeValue/10 {
			nanoseconds += int64(fraction[i]-'0') * placeValue
		}
		if cell[0] == '-' {
			nanoseconds = -nanoseconds
		}
		return time.Unix(seconds, (n-seconds*perSecond)*part+nanoseconds).UTC(), nil
	}
	format := func(dst []byte, t time.Time) ([]byte, error) {
		if s := t.Unix(); s > math.MaxInt64/perSecond-1 || s < math.MinInt64/perSecond+1 {
			return dst, fmt.Errorf("year %d overflows a Unix timestamp", t.Year())
		}
		return strconv.AppendInt(dst, t.Unix()*perSecond+int64(t.Nanosecond())/part, 10), nil
	}
	return codecsOf(parse, format, true)
}
