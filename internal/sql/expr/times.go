package expr

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
)

func (l library) addTimes() {
	for _, name := range []string{"timestamp", "timestamptz"} {
		// add declares a function for both types. A timestamp behaves like a timestamptz in UTC.
		add := func(signature string, build func(zone *time.Location, e *Expr) compiler) {
			l.addZoned(strings.ReplaceAll(signature, "T", name), func(c *Checker, e *Expr, args []Eval) Eval {
				if name == "timestamp" {
					return build(time.UTC, e)(e, args)
				}
				return build(c.Zone, e)(e, args)
			})
		}
		add("+(T interval) T", func(zone *time.Location, _ *Expr) compiler {
			return binary(func(t, d value.Value) value.Value { return value.AddInterval(t.N, d, zone) })
		})
		add("+(interval T) T", func(zone *time.Location, _ *Expr) compiler {
			return binary(func(d, t value.Value) value.Value { return value.AddInterval(t.N, d, zone) })
		})
		add("-(T interval) T", func(zone *time.Location, _ *Expr) compiler {
			return binary(func(t, d value.Value) value.Value { return value.AddInterval(t.N, value.NegateInterval(d), zone) })
		})
		l.add("-("+name+" "+name+") interval", binary(func(a, b value.Value) value.Value {
			return value.OfInterval(0, (a.N-b.N)/value.Day, (a.N-b.N)%value.Day)
		}))
		l.add("date_bin(interval "+name+" "+name+") "+name, nary(func(a operands) value.Value {
			return value.OfTime(a[2].N + value.FloorTo(a[1].N-a[2].N, Length(a[0])))
		}))
		add("date_trunc(text T) T", func(zone *time.Location, e *Expr) compiler {
			unit := prepared(e, 0, 2, func(name, _ value.Value) timeUnit { return lookUp("unit", timeUnits, name.S) })
			if name := e.Args[0]; name.IsConst() && !name.Value.Null {
				u := unit(name.Value, value.Null)
				return func(e *Expr, args []Eval) Eval {
					return unary(func(t value.Value) value.Value { return u.truncate(t.N, zone) })(e, args[1:])
				}
			}
			return binary(func(name, t value.Value) value.Value { return unit(name, value.Null).truncate(t.N, zone) })
		})
		add("extract(text T) numeric", func(zone *time.Location, e *Expr) compiler { return binary(extractor(e, zone)) })
		add("date_part(text T) double", func(zone *time.Location, e *Expr) compiler { return binary(asFloat(extractor(e, zone))) })
		add("to_char(T text) text", func(zone *time.Location, e *Expr) compiler {
			format := prepared(e, 1, 2, func(template, _ value.Value) timeFormat { return parseTimeFormat(template.S) })
			return binary(func(t, template value.Value) value.Value {
				return text(format(template, value.Null).format(t.Time().In(zone)))
			})
		})
	}
	l.addDates()
	l.addIntervals()
	l.add("timezone(text timestamptz) timestamp", withZone(0, func(a operands, zone *time.Location) value.Value { return value.OfTime(value.ToLocal(a[1].N, zone)) }))
	l.add("timezone(text timestamp) timestamptz", withZone(0, func(a operands, zone *time.Location) value.Value { return value.OfTime(value.FromLocal(a[1].N, zone)) }))
	l.add("date_trunc(text timestamptz text) timestamptz", withZone(2, func(a operands, zone *time.Location) value.Value {
		return lookUp("unit", timeUnits, a[0].S).truncate(a[1].N, zone)
	}))
	l.add("to_timestamp(double) timestamptz", unary(func(a value.Value) value.Value {
		seconds, fraction := math.Modf(a.Float())
		if !(math.Abs(seconds) < 1e12) {
			seconds = 1e12
		}
		return value.OfTime(int64(seconds)*value.Second + int64(math.RoundToEven(fraction*value.Second)))
	}))
	for _, signature := range []string{"to_timestamp(text text) timestamptz", "to_date(text text) date"} {
		l.addZoned(signature, func(c *Checker, e *Expr, args []Eval) Eval {
			format := prepared(e, 1, 2, func(template, _ value.Value) timeFormat { return parseTimeFormat(template.S) })
			return binary(func(s, template value.Value) value.Value {
				return format(template, value.Null).parse(s.S, e.Type.Kind, c.Zone)
			})(e, args)
		})
	}
}

func withZone(index int, f func(a operands, zone *time.Location) value.Value) compiler {
	return func(e *Expr, args []Eval) Eval {
		zone := prepared(e, index, len(args), func(name, _ value.Value) *time.Location { return value.LoadZone(name.S) })
		return nary(func(a operands) value.Value { return f(a, zone(a[index], value.Null)) })(e, args)
	}
}

func (l library) addDates() {
	addDays := func(date value.Value, days int64) value.Value {
		return value.OfTime(date.N + max(min(days, 1<<22), -1<<22)*value.Day)
	}
	l.add("+(date bigint) date", binary(func(d, n value.Value) value.Value { return addDays(d, n.N) }))
	l.add("+(bigint date) date", binary(func(n, d value.Value) value.Value { return addDays(d, n.N) }))
	l.add("-(date bigint) date", binary(func(d, n value.Value) value.Value { return addDays(d, -n.N) }))
	l.add("-(date date) integer", binary(func(a, b value.Value) value.Value { return integer((a.N - b.N) / value.Day) }))
	l.add("+(date interval) timestamp", binary(func(t, d value.Value) value.Value { return value.AddInterval(t.N, d, time.UTC) }))
	l.add("+(interval date) timestamp", binary(func(d, t value.Value) value.Value { return value.AddInterval(t.N, d, time.UTC) }))
	l.add("-(date interval) timestamp", binary(func(t, d value.Value) value.Value { return value.AddInterval(t.N, value.NegateInterval(d), time.UTC) }))
	l.add("extract(text date) numeric", func(e *Expr, args []Eval) Eval {
		extract := extractor(e, time.UTC)
		return binary(func(name, t value.Value) value.Value { return value.Round(extract(name, t), 0, value.Truncate) })(e, args)
	})
	l.add("date_part(text date) double", func(e *Expr, args []Eval) Eval { return binary(asFloat(extractor(e, time.UTC)))(e, args) })
	l.add("make_date(bigint bigint bigint) date", nary(func(a operands) value.Value { return makeDate(a[0].N, a[1].N, a[2].N) }))
	l.add("make_timestamp(bigint bigint bigint bigint bigint double) timestamp", nary(func(a operands) value.Value {
		hour, minute, second := a[3].N, a[4].N, a[5].Float()
		clock := hour*value.Hour + minute*value.Minute + int64(math.RoundToEven(second*value.Second))
		if hour < 0 || hour > 24 || minute < 0 || minute > 59 || !(second >= 0 && second <= 60) || clock > value.Day {
			value.Fail("the time %d:%02d:%02g does not exist", hour, minute, second)
		}
		return value.OfTime(makeDate(a[0].N, a[1].N, a[2].N).N + clock)
	}))
}

func makeDate(year, month, day int64) value.Value {
	date, ok := value.MakeDate(year, month, day)
	if !ok {
		value.Fail("the date %d-%02d-%02d does not exist", year, month, day)
	}
	return integer(date)
}

func (l library) addIntervals() {
	l.add("+(interval interval) interval", binary(value.AddIntervals))
	l.add("-(interval interval) interval", binary(func(a, b value.Value) value.Value { return value.AddIntervals(a, value.NegateInterval(b)) }))
	l.add("-(interval) interval", unary(value.NegateInterval))
	l.add("*(interval double) interval", binary(func(d, f value.Value) value.Value { return value.ScaleInterval(d, f.Float(), 1) }))
	l.add("*(double interval) interval", binary(func(f, d value.Value) value.Value { return value.ScaleInterval(d, f.Float(), 1) }))
	l.add("/(interval double) interval", binary(func(d, f value.Value) value.Value { return value.ScaleInterval(d, 1, f.Float()) }))
	extract := func(name, d value.Value) value.Value { return lookUp("field", intervalFields, name.S)(d) }
	l.add("extract(text interval) numeric", binary(extract))
	l.add("date_part(text interval) double", binary(asFloat(extract)))
}

// Length returns the microseconds of an interval that is used as a size. A day has 24 hours.
func Length(d value.Value) int64 {
	n := int64(d.Aux)*value.Day + d.N
	if d.S != "" || n <= 0 || max(d.Aux, -d.Aux) > 36500 || n > 36500*value.Day {
		value.Fail("the interval %s must be positive and at most 36500 days, without months or years; for calendar months, use date_trunc", value.Format(value.Interval.Type(), d, nil))
	}
	return n
}

func lookUp[T any](role string, table map[string]T, name string) T {
	found, ok := table[name]
	if !ok {
		if found, ok = table[strings.TrimSuffix(strings.ToLower(name), "s")]; !ok {
			value.Fail("the %s %q is not supported%s", role, name, syntax.Suggest(name, slices.Sorted(maps.Keys(table))))
		}
	}
	return found
}

// A timeUnit is a unit of date_trunc. It has either a length in microseconds or a number of months.
type timeUnit struct{ micros, months int64 }

var timeUnits = map[string]timeUnit{
	"microsecond": {1, 0}, "millisecond": {1000, 0}, "second": {value.Second, 0}, "minute": {value.Minute, 0}, "hour": {value.Hour, 0},
	"day": {value.Day, 0}, "week": {7 * value.Day, 0}, "month": {0, 1}, "quarter": {0, 3}, "year": {0, 12},
}

func (u timeUnit) truncate(t int64, zone *time.Location) value.Value {
	local := value.ToLocal(t, zone)
	if u.months > 0 {
		year, month, _ := integer(local).Time().Date()
		return integer(value.FromLocal(makeDate(int64(year), value.FloorTo(int64(month)-1, u.months)+1, 1).N, zone))
	}
	const monday = 4 * value.Day
	start := value.FloorTo(local-monday, u.micros) + monday
	if u.micros < value.Day { // keep the offset, so that a repeated hour stays two hours
		return integer(t - (local - start))
	}
	return integer(value.FromLocal(start, zone))
}

var timeFields = map[string]func(t time.Time) value.Value{
	"year":    func(t time.Time) value.Value { return integer(t.Year()) },
	"quarter": func(t time.Time) value.Value { return integer((int(t.Month()) + 2) / 3) },
	"month":   func(t time.Time) value.Value { return integer(int(t.Month())) },
	"week":    func(t time.Time) value.Value { _, week := t.ISOWeek(); return integer(week) },
	"isoyear": func(t time.Time) value.Value { year, _ := t.ISOWeek(); return integer(year) },
	"day":     func(t time.Time) value.Value { return integer(t.Day()) },
	"doy":     func(t time.Time) value.Value { return integer(t.YearDay()) },
	"dow":     func(t time.Time) value.Value { return integer(int(t.Weekday())) },
	"isodow":  func(t time.Time) value.Value { return integer((int(t.Weekday())+6)%7 + 1) },
	"hour":    func(t time.Time) value.Value { return integer(t.Hour()) },
	"minute":  func(t time.Time) value.Value { return integer(t.Minute()) },
	"second": func(t time.Time) value.Value {
		return value.Value{N: int64(t.Second()*1e6 + t.Nanosecond()/1e3), Aux: 6}
	},
	"millisecond": func(t time.Time) value.Value {
		return value.Value{N: int64(t.Second()*1e6 + t.Nanosecond()/1e3), Aux: 3}
	},
	"microsecond": func(t time.Time) value.Value { return integer(t.Second()*1e6 + t.Nanosecond()/1e3) },
	"epoch":       func(t time.Time) value.Value { return value.Value{N: t.UnixMicro(), Aux: 6} },
}

var intervalFields = map[string]func(d value.Value) value.Value{
	"year":        func(d value.Value) value.Value { return integer(d.Months() / 12) },
	"month":       func(d value.Value) value.Value { return integer(d.Months() % 12) },
	"day":         func(d value.Value) value.Value { return integer(int(d.Aux)) },
	"hour":        func(d value.Value) value.Value { return integer(d.N / value.Hour) },
	"minute":      func(d value.Value) value.Value { return integer(d.N / value.Minute % 60) },
	"second":      func(d value.Value) value.Value { return value.Value{N: d.N % value.Minute, Aux: 6} },
	"millisecond": func(d value.Value) value.Value { return value.Value{N: d.N % value.Minute, Aux: 3} },
	"microsecond": func(d value.Value) value.Value { return integer(d.N % value.Minute) },
	"epoch": func(d value.Value) value.Value { // a year has 365.25 days
		return value.AddNumeric(integer((d.Months()/12*1461+4*(d.Months()%12*30+int64(d.Aux)))*21600), value.Value{N: d.N, Aux: 6})
	},
}

func extractor(e *Expr, zone *time.Location) func(name, t value.Value) value.Value {
	field := prepared(e, 0, 2, func(name, _ value.Value) func(time.Time) value.Value { return lookUp("field", timeFields, name.S) })
	return func(name, t value.Value) value.Value { return field(name, value.Null)(t.Time().In(zone)) }
}

func asFloat(f func(a, b value.Value) value.Value) func(a, b value.Value) value.Value {
	return func(a, b value.Value) value.Value { return value.OfFloat(value.NumericToFloat(f(a, b))) }
}

// A timeFormat is a parsed template of to_char and to_timestamp.
type timeFormat []timePattern

// A timePattern is literal text, or a field with a layout of package time.
type timePattern struct{ name, layout string }

// timePatterns lists the patterns, each before its own prefixes.
var timePatterns = []timePattern{
	{"YYYY", "2006"}, {"YY", "06"}, {"FMMonth", "January"}, {"Month", "January"}, {"Mon", "Jan"}, {"MM", "01"}, {"DDD", "002"}, {"DD", "02"}, {"FMDay", "Monday"},
	{"Day", "Monday"}, {"Dy", "Mon"}, {"HH24", "15"}, {"HH12", "03"}, {"HH", "03"}, {"MI", "04"}, {"SS", "05"}, {"MS", ".000"}, {"US", ".000000"},
	{"AM", "PM"}, {"PM", "PM"}, {"TZH:TZM", "-07:00"}, {"TZHTZM", "-0700"},
}

func parseTimeFormat(template string) (f timeFormat) {
	for s := template; s != ""; {
		i := slices.IndexFunc(timePatterns, func(p timePattern) bool {
			return strings.HasPrefix(s, p.name) || p.layout[0] <= '9' && strings.HasPrefix(s, strings.ToLower(p.name))
		})
		switch c := s[0]; {
		case i >= 0 && !strings.HasPrefix(strings.ToUpper(s), "SSSS"):
			f, s = append(f, timePatterns[i]), s[len(timePatterns[i].name):]
		case c == '"':
			literal, rest, _ := strings.Cut(s[1:], `"`)
			f, s = append(f, timePattern{name: literal}), rest
		case 'a' <= c|0x20 && c|0x20 <= 'z':
			value.Fail("the pattern at %q of the template %q is not supported; use YYYY, MM, Mon, DD, Dy, HH24, HH12, MI, SS, MS, US, AM or TZH:TZM, and put other letters in double quotes", s, template)
		default:
			f, s = append(f, timePattern{name: s[:1]}), s[1:]
		}
	}
	return f
}

func (f timeFormat) format(t time.Time) string {
	b := make([]byte, 0, 64)
	for _, p := range f {
		switch {
		case p.layout == "":
			b = append(b, p.name...)
		case p.name == "Month" || p.name == "Day":
			b = fmt.Appendf(b, "%-9s", t.Format(p.layout))
		case p.layout[0] == '.':
			b = append(b, t.Format(p.layout)[1:]...)
		default:
			b = t.AppendFormat(b, p.layout)
		}
	}
	return string(b)
}

// parse is stricter than PostgreSQL: the text must have the template's punctuation, and the template must have a year.
// It does not use [time.Parse], which would take literal text such as _ for a part of the layout.
func (f timeFormat) parse(s string, k value.Kind, zone *time.Location) value.Value {
	var year, dayOfYear, hour, minute, second, micros, offset int64
	month, day, twelveHours, afternoon := int64(1), int64(1), false, false
	r := timeReader{rest: s, valid: true}
	for _, p := range f {
		switch p.layout {
		case "":
			r.literal(p.name)
		case "2006":
			year = r.number(4, 4, 1, 9999)
		case "06": // the year that is nearest to 2020
			year = 1970 + (r.number(2, 2, 0, 99)+30)%100
		case "January", "Jan":
			month = 1 + r.name(12, p.layout == "Jan", func(i int) string { return time.Month(i + 1).String() })
		case "Monday", "Mon":
			r.name(7, p.layout == "Mon", func(i int) string { return time.Weekday(i).String() })
		case "01":
			month = r.number(1, 2, 1, 12)
		case "002":
			dayOfYear = r.number(1, 3, 1, 366)
		case "02":
			day = r.number(1, 2, 1, 31)
		case "15":
			hour = r.number(1, 2, 0, 23)
		case "03":
			hour, twelveHours = r.number(1, 2, 1, 12), true
		case "04":
			minute = r.number(1, 2, 0, 59)
		case "05":
			second = r.number(1, 2, 0, 59)
		case ".000", ".000000":
			before := len(r.rest)
			micros = r.number(1, len(p.layout)-1, 0, 999_999)
			micros *= int64(math.Pow10(6 - before + len(r.rest)))
		case "PM":
			afternoon, twelveHours = r.name(2, false, func(i int) string { return [...]string{"AM", "PM"}[i] }) == 1, true
		default:
			sign := 1 - 2*r.name(2, false, func(i int) string { return "+-"[i : i+1] })
			if offset = r.number(2, 2, 0, 15) * value.Hour; p.layout == "-07:00" {
				r.literal(":")
			}
			offset, zone = sign*(offset+r.number(2, 2, 0, 59)*value.Minute), time.UTC
		}
	}
	if twelveHours {
		r.valid, hour = r.valid && hour <= 12, hour%12+12*value.OfBool(afternoon).N
	}
	date, exists := value.MakeDate(year, month, day)
	if dayOfYear > 0 {
		date, exists = value.MakeDate(year, 1, 1)
		date += (dayOfYear - 1) * value.Day
		exists = exists && int64(integer(date).Time().Year()) == year
	}
	if !r.valid || !exists || r.rest != "" {
		template := ""
		for _, p := range f {
			template += p.name
		}
		value.Fail("%.80q does not match the template %q, or has no year", s, template)
	}
	if k == value.Date {
		return integer(date)
	}
	return value.OfTime(value.FromLocal(date+hour*value.Hour+minute*value.Minute+second*value.Second+micros, zone) - offset)
}

// A timeReader consumes the fields of a time. After a mismatch, valid is false and the results have no meaning.
type timeReader struct {
	rest  string
	valid bool
}

// literal reads text. A space matches several, because to_char pads names with spaces.
func (r *timeReader) literal(text string) {
	if text == " " {
		r.rest = strings.TrimLeft(r.rest, " ")
		return
	}
	rest, found := strings.CutPrefix(r.rest, text)
	r.rest, r.valid = rest, r.valid && found
}

func (r *timeReader) number(minDigits, maxDigits int, least, most int64) (n int64) {
	i := 0
	for ; i < min(maxDigits, len(r.rest)) && r.rest[i]-'0' <= 9; i++ {
		n = 10*n + int64(r.rest[i]-'0')
	}
	r.rest, r.valid = r.rest[i:], r.valid && i >= minDigits && n >= least && n <= most
	return n
}

// name reads one of count names in any case, and returns its index.
func (r *timeReader) name(count int, abbreviated bool, nameOf func(int) string) int64 {
	for i := range count {
		name := nameOf(i)
		if abbreviated {
			name = name[:3]
		}
		if len(r.rest) >= len(name) && strings.EqualFold(r.rest[:len(name)], name) {
			r.rest = r.rest[len(name):]
			return int64(i)
		}
	}
	r.valid = false
	return 0
}
