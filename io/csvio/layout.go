package csvio

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// A layoutToken is one component of a time layout, as described by [time.Layout]. A literal has an empty kind.
type layoutToken struct{ text, kind string }

// layoutTokens lists all tokens except fractional seconds. If one token is a prefix of another, the longer token comes
// first.
var layoutTokens = []layoutToken{
	{"January", "month"}, {"Jan", "month"}, {"Monday", "weekday"}, {"Mon", "weekday"}, {"MST", "zone name"},
	{"2006", "year"}, {"002", "day of the year"}, {"__2", "day of the year"},
	{"01", "month"}, {"02", "day"}, {"03", "hour of 12"}, {"04", "minute"}, {"05", "second"}, {"06", "year"},
	{"15", "hour"}, {"_2", "day"}, {"PM", "half of the day"}, {"pm", "half of the day"},
	{"-07:00:00", "zone"}, {"-070000", "zone"}, {"-07:00", "zone"}, {"-0700", "zone"}, {"-07", "zone"},
	{"Z07:00:00", "zone"}, {"Z070000", "zone"}, {"Z07:00", "zone"}, {"Z0700", "zone"}, {"Z07", "zone"},
	{"1", "month"}, {"2", "day"}, {"3", "hour of 12"}, {"4", "minute"}, {"5", "second"},
}

// tokenizeLayout splits a layout as package time does. Each literal is a single token.
func tokenizeLayout(layout string) (all []layoutToken) {
	literal := 0 // start of the pending literal
	for at := 0; at < len(layout); {
		e, ok := tokenAt(layout[at:])
		if !ok {
			at++
			continue
		}
		if literal < at {
			all = append(all, layoutToken{text: layout[literal:at]})
		}
		all = append(all, e)
		at += len(e.text)
		literal = at
	}
	if literal < len(layout) {
		all = append(all, layoutToken{text: layout[literal:]})
	}
	return all
}

// tokenAt returns the token at the start of layout, if any.
func tokenAt(layout string) (layoutToken, bool) {
	if n := fractionTokenLen(layout); n > 0 {
		return layoutToken{layout[:n], "fraction"}, true
	}
	if strings.HasPrefix(layout, "_2006") {
		return layoutToken{}, false // "_2006" is a literal underscore and a year, not the day token "_2"
	}
	for _, e := range layoutTokens {
		rest, ok := strings.CutPrefix(layout, e.text)
		if !ok || (e.text == "Jan" || e.text == "Mon") && rest != "" && rest[0] >= 'a' && rest[0] <= 'z' {
			continue
		}
		return e, true
	}
	return layoutToken{}, false
}

// fractionTokenLen returns the length of the fractional-second token at the start of layout.
func fractionTokenLen(layout string) int {
	if len(layout) < 2 || layout[0] != '.' && layout[0] != ',' || layout[1] != '0' && layout[1] != '9' {
		return 0
	}
	n := 1
	for n < len(layout) && layout[n] == layout[1] {
		n++
	}
	if n < len(layout) && layout[n] >= '0' && layout[n] <= '9' {
		return 0
	}
	return n
}

// zoneResolution returns the precision of the layout's zone offset, or 0 if it has none.
func zoneResolution(all []layoutToken) time.Duration {
	resolution := time.Duration(0)
	for _, e := range all {
		if e.kind != "zone" {
			continue
		}
		switch len(strings.ReplaceAll(e.text[1:], ":", "")) {
		case 2:
			resolution = time.Hour
		case 4:
			resolution = time.Minute
		default:
			resolution = time.Second
		}
	}
	return resolution
}

const layoutAdvice = `a layout shows how the file writes the time 2006-01-02 15:04:05 -0700 (see time.Layout), or is "unix", "unixms" or "unixus"; without a layout, times are RFC 3339`

// checkLayout returns an error if a layout does not round-trip or its meaning depends on the machine.
func checkLayout(layout string, all []layoutToken) error {
	if advice, ok := adviceByLayoutName[strings.ToLower(strings.TrimPrefix(layout, "time."))]; ok {
		return fmt.Errorf("layout %q is a name, not a layout; %s", layout, advice)
	}
	if looksLikeNonGoLayout(all) {
		if goLayout := toGoLayout(layout); goLayout != "" {
			return fmt.Errorf("layout %q is not a Go layout; write layout=%s: %s", layout, goLayout, layoutAdvice)
		}
		return fmt.Errorf("layout %q is not a Go layout; %s", layout, layoutAdvice)
	}
	kinds := map[string]string{}
	for _, e := range all {
		kind, _, is12Hour := strings.Cut(e.kind, " of 12")
		if other, duplicate := kinds[kind]; duplicate && kind != "" && kind != "weekday" {
			return fmt.Errorf("layout %q has the %s twice, as %q and %q; %s", layout, kind, other, e.text, layoutAdvice)
		}
		kinds[kind] = e.text
		if is12Hour {
			kinds["twelve"] = e.text
		}
	}
	delete(kinds, "")
	hourToken, isTwelve := kinds["twelve"]
	_, hasAMPM := kinds["half of the day"]
	_, hasZoneName := kinds["zone name"]
	_, offset := kinds["zone"]
	switch {
	case len(kinds) == 0:
		return fmt.Errorf("layout %q has no date or time component; %s", layout, layoutAdvice)
	case isTwelve && !hasAMPM:
		return fmt.Errorf("layout %q has a 12-hour clock, %q, without AM or PM; write 15 for a 24-hour clock, or add PM", layout, hourToken)
	case hasZoneName && !offset:
		return fmt.Errorf("layout %q has a zone abbreviation, MST, whose meaning depends on the machine; write the offset, -0700, or, if all times are UTC, the file's literal text, such as UTC or GMT", layout)
	}
	return checkRoundTrip(layout)
}

// checkRoundTrip formats and parses sample times with layout.
func checkRoundTrip(layout string) error {
	for _, t := range []time.Time{
		time.Date(2024, 12, 31, 23, 59, 58, 987654321, time.UTC),
		time.Date(2001, 2, 3, 4, 5, 6, 0, time.UTC),
		time.Date(2011, 1, 11, 11, 11, 11, 111_000_000, time.UTC),
		time.Date(2012, 11, 1, 0, 0, 0, 0, time.UTC),
	} {
		text := t.Format(layout)
		read, err := time.ParseInLocation(layout, text, time.UTC)
		if err == nil && read.Format(layout) != text {
			err = errors.New("it is read as " + read.Format(time.RFC3339Nano))
		}
		if err != nil {
			return fmt.Errorf("layout %q formats %s as %q, which does not parse back to the same time: %w; %s", layout, t.Format(time.RFC3339Nano), text, err, layoutAdvice)
		}
	}
	return nil
}

// adviceByLayoutName maps lower-case names commonly mistaken for layouts to advice.
var adviceByLayoutName = func() map[string]string {
	const none, count = "omit the layout; the default is RFC 3339", `epoch layouts are "unix", "unixms" and "unixus", in lower case, for seconds, milliseconds and microseconds; for other units, make the field an int64`
	names := map[string]string{
		"rfc3339": none, "rfc3339nano": none, "rfc 3339": none, "iso8601": none, "iso 8601": none, "iso": none,
		"rfc1123": "write layout=Mon, 02 Jan 2006 15:04:05 GMT", "http": "write layout=Mon, 02 Jan 2006 15:04:05 GMT",
	}
	for name, layout := range map[string]string{
		"rfc1123z": time.RFC1123Z, "rfc822z": time.RFC822Z, "rubydate": time.RubyDate, "ansic": time.ANSIC,
		"kitchen": time.Kitchen, "stamp": time.Stamp, "stampmilli": time.StampMilli, "stampmicro": time.StampMicro,
		"stampnano": time.StampNano, "datetime": time.DateTime, "dateonly": time.DateOnly, "timeonly": time.TimeOnly,
		"date": time.DateOnly, "time": time.TimeOnly,
	} {
		names[name] = "write layout=" + layout
	}
	for _, name := range []string{
		"unix", "unixms", "unixus", "unixns", "unixs", "unixsec", "unixmilli", "unixmillis", "unixmicro", "unixmicros", "unixnano", "unixnanos",
		"unix_ms", "unix_us", "unix_ns", "unix-ms", "unix-us", "unix-ns", "epoch", "epochms", "epoch_ms", "epoch_millis", "epoch_second",
		"timestamp", "seconds", "millis", "milliseconds", "micros", "microseconds", "nanos", "nanoseconds", "s", "ms", "us", "ns",
	} {
		names[name] = count
	}
	return names
}()

// looksLikeNonGoLayout reports whether the literals of a layout contain strftime directives or Java-style pattern letters. A
// single letter may be ordinary text.
func looksLikeNonGoLayout(all []layoutToken) bool {
	for _, e := range all {
		if e.kind != "" {
			continue
		}
		if i := strings.IndexByte(e.text, '%'); i >= 0 && i+1 < len(e.text) && (isLetter(e.text[i+1]) || e.text[i+1] == '-') {
			return true
		}
		for _, word := range strings.FieldsFunc(e.text, func(r rune) bool { return r > 'z' || !isLetter(byte(r)) }) {
			if isJavaPattern(word) {
				return true
			}
		}
	}
	return false
}

// isJavaPattern reports whether word consists of Java-style pattern letters, at least one of them doubled.
func isJavaPattern(word string) bool {
	hasDoubledLetter := false
	for i := range len(word) {
		if strings.IndexByte("yYuMdDEHhmsSaATZXx", word[i]) < 0 {
			return false
		}
		hasDoubledLetter = hasDoubledLetter || i > 0 && word[i] == word[i-1]
	}
	return hasDoubledLetter
}

// A layoutMapping pairs a token of another language's layouts with its Go equivalent.
type layoutMapping struct{ foreignToken, goToken string }

var strftimeMappings = []layoutMapping{
	{"%Y", "2006"}, {"%y", "06"}, {"%m", "01"}, {"%-m", "1"}, {"%d", "02"}, {"%-d", "2"}, {"%e", "_2"}, {"%j", "002"},
	{"%H", "15"}, {"%I", "03"}, {"%-I", "3"}, {"%M", "04"}, {"%S", "05"}, {"%p", "PM"}, {".%f", ".000000"}, {".%L", ".000"},
	{"%b", "Jan"}, {"%h", "Jan"}, {"%B", "January"}, {"%a", "Mon"}, {"%A", "Monday"}, {"%z", "-0700"}, {"%Z", "MST"},
	{"%F", "2006-01-02"}, {"%T", "15:04:05"}, {"%R", "15:04"}, {"%D", "01/02/06"},
}

var javaPatternMappings = []layoutMapping{
	{"yyyy", "2006"}, {"YYYY", "2006"}, {"uuuu", "2006"}, {"yy", "06"}, {"YY", "06"},
	{"MMMM", "January"}, {"MMM", "Jan"}, {"MM", "01"}, {"M", "1"}, {"dd", "02"}, {"DD", "02"}, {"d", "2"}, {"D", "2"},
	{"EEEE", "Monday"}, {"EEE", "Mon"}, {"dddd", "Monday"}, {"ddd", "Mon"}, {"HH", "15"}, {"hh", "03"}, {"h", "3"},
	{"mm", "04"}, {"ss", "05"}, {".SSSSSS", ".000000"}, {".SSS", ".000"}, {",SSS", ",000"}, {"a", "PM"}, {"A", "PM"},
	{"XXX", "Z07:00"}, {"xxx", "-07:00"}, {"X", "Z07"}, {"ZZZ", "-0700"}, {"ZZ", "-0700"}, {"Z", "-0700"},
	{"'T'", "T"}, {"[T]", "T"}, {"'Z'", "Z"}, {"[Z]", "Z"}, {"T", "T"},
}

// toGoLayout converts a strftime or Java-style layout to a Go layout, or returns "" if it cannot.
func toGoLayout(layout string) string {
	words, percent := javaPatternMappings, strings.Contains(layout, "%")
	if percent {
		words = strftimeMappings
	}
	var out strings.Builder
	for at := 0; at < len(layout); {
		best := layoutMapping{}
		for _, w := range words {
			if strings.HasPrefix(layout[at:], w.foreignToken) && len(w.foreignToken) > len(best.foreignToken) {
				best = w
			}
		}
		c := layout[at]
		switch {
		case best.foreignToken != "":
			out.WriteString(best.goToken)
			at += len(best.foreignToken)
		case c == '%' || c == '\'' || c == '[' || c >= '0' && c <= '9' || !percent && isLetter(c):
			return ""
		default:
			out.WriteByte(c)
			at++
		}
	}
	all := tokenizeLayout(out.String())
	if looksLikeNonGoLayout(all) || checkLayout(out.String(), all) != nil {
		return ""
	}
	return out.String()
}

func isLetter(c byte) bool { return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' }
