package logs

import (
	"context"
	"strings"
	"time"

	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/model"
)

// Syslog parses RFC 3164 lines with or without a priority, rsyslog lines with an RFC 3339 time, and RFC 5424 lines.
// The formats may be mixed:
//
//	Feb  9 12:00:10 gate sshd[812]: Accepted publickey for ada
//	2024-02-09T12:00:10.123456+01:00 gate sshd[812]: Accepted publickey for ada
//	<38>1 2024-02-09T11:00:10Z gate sshd 812 - [origin ip="203.0.113.7"] Accepted publickey for ada
//
// The zero value suits logs of the last twelve months from a machine in UTC.
type Syslog struct {
	// Zone is the time zone of times without an offset; nil means UTC. An ambiguous local time resolves to its first
	// occurrence.
	Zone *time.Location
	// LastDay supplies the year for times that lack one: they are placed in the twelve months ending on this day. The
	// default is the day after the line is read, so a live log gets the right year around New Year even if the logging
	// machine's clock is ahead. Set LastDay for older logs, and for results that must not depend on the clock.
	LastDay time.Time
}

// A Message is a syslog line. A string field that is missing or "-" in the line is "".
type Message struct {
	// Facility and Severity are the parts of the priority, or -1 if the line has none. Severity 0 is the most
	// severe.
	Facility, Severity int
	// Time is zero if a line of RFC 5424 has none.
	Time               time.Time
	Host, App, Process string
	// ID and Data are the type and the structured data of a message of RFC 5424.
	ID   string
	Data []Element
	Text string
}

// An Element is one element of the structured data of an RFC 5424 message: an ID and its key-value pairs.
type Element struct {
	ID    string
	Pairs []Pair
}

// Get returns the first value of a key in the structured data element with the given ID, or "".
func (m Message) Get(id, key string) string {
	for _, e := range m.Data {
		if e.ID == id {
			return Record{Pairs: e.Pairs}.Get(key)
		}
	}
	return ""
}

// Time returns the time of a line, or [model.NoTimestamp] if it finds none.
func (f Syslog) Time(line string) model.Timestamp {
	h, ok := f.parseHeader(line)
	return toTimestamp(h.time, ok)
}

// A syslogHeader is the parsed start of a line, through its time.
type syslogHeader struct {
	priority int // or -1
	rfc5424  bool
	time     time.Time
	rest     string
}

func (f Syslog) parseHeader(s string) (h syslogHeader, ok bool) {
	if h.priority = -1; strings.HasPrefix(s, "<") {
		digits, rest, _ := strings.Cut(s[1:], ">")
		if n := parseDigits(digits); n < 0 || n > 191 {
			return h, false
		}
		h.priority, s = int(parseDigits(digits)), rest
	}
	if s, h.rfc5424 = strings.CutPrefix(s, "1 "); !h.rfc5424 && s != "" && s[0] >= 'A' {
		h.time, h.rest, ok = f.parseRFC3164Time(s)
		return h, ok
	}
	word, rest, _ := strings.Cut(s, " ")
	if h.rest = rest; h.rfc5424 && word == "-" {
		return h, true
	}
	if t, zoneless := parseRFC3339(word, nil); zoneless && !h.rfc5424 && !strings.ContainsAny(word[len("2006-01-02"):], "Zz+-") {
		h.time, h.rest, ok = f.resolveWallTime(t, rest)
		return h, ok
	}
	h.time, ok = parseRFC3339(word, f.Zone)
	return h, ok
}

// parseRFC3164Time parses "Feb 9 12:00:10". Some devices add a year before or after the time of day, or a trailing colon.
func (f Syslog) parseRFC3164Time(s string) (t time.Time, rest string, ok bool) {
	month, s, _ := strings.Cut(s, " ")
	day, s, _ := strings.Cut(strings.TrimPrefix(s, " "), " ")
	var year int64
	if len(s) > 4 && s[4] == ' ' {
		year, s = parseDigits(s[:4]), s[5:]
	}
	t, rest, ok = parseTimeOfDay(year, parseMonth(month), parseDigits(day), s)
	if rest = strings.TrimPrefix(rest, ":"); !ok || len(day) > 2 || rest != "" && rest[0] != ' ' {
		return t, "", false
	}
	if word, after, _ := strings.Cut(strings.TrimPrefix(rest, " "), " "); year == 0 && isYear(strings.TrimSuffix(word, ":")) {
		year = parseDigits(word[:4])
		if t, _, ok = parseTimeOfDay(year, parseMonth(month), parseDigits(day), s); !ok {
			return t, "", false
		}
		rest = after
	}
	if last := f.LastDay; year == 0 {
		if last.IsZero() {
			last = time.Now().UTC()
			if f.Zone != nil {
				last = last.In(f.Zone)
			}
			last = last.Add(24 * time.Hour)
		}
		t = filesource.WithYear(t, last)
	}
	return f.resolveWallTime(t, strings.TrimPrefix(rest, " "))
}

func isYear(s string) bool { return len(s) == 4 && parseDigits(s) >= 1970 && parseDigits(s) < 2100 }

// resolveWallTime converts the wall-clock time t to an instant. The argument s is the text after the time, whose first
// word may be a time zone. A zone abbreviation such as CST is ambiguous, so it is accepted only if it matches f.Zone.
func (f Syslog) resolveWallTime(t time.Time, s string) (at time.Time, rest string, ok bool) {
	word, rest, _ := strings.Cut(s, " ")
	name := strings.TrimSuffix(word, ":")
	if name == "UTC" || name == "GMT" {
		return t, rest, true
	}
	if at, ok := applyOffset(t, name); ok && len(name) > 1 {
		return at, rest, true
	}
	if at = inZone(t, f.Zone); name == word || !strings.HasPrefix(rest, "%") || !strings.HasSuffix(name, "T") || strings.ToUpper(name) != name {
		return at, s, true
	}
	// Cisco's "CET: %SYS-5-CONFIG_I: text"
	if f.Zone == nil {
		return at, s, false
	}
	for _, at := range [...]time.Time{at, at.Add(time.Hour)} { // the local time t is ambiguous when clocks are set back
		if is, offset := at.In(f.Zone).Zone(); is == name {
			return t.Add(-time.Duration(offset) * time.Second), rest, true
		}
	}
	return at, s, false
}

// Parse parses a line.
func (f Syslog) Parse(_ context.Context, line string) (Message, error) {
	if err := rejectBlankOrCRILine(line); err != nil {
		return Message{}, err
	}
	h, ok := f.parseHeader(line)
	if !ok {
		return Message{}, formatError("syslog", "it does not begin with a time like Feb 29 12:00:10 or 2024-02-29T12:00:10Z, with or without a priority from <0> to <191>; or its time zone does not match Syslog.Zone at that time")
	}
	m := Message{Facility: -1, Severity: -1, Time: h.time}
	if h.priority >= 0 {
		m.Facility, m.Severity = h.priority/8, h.priority%8
	}
	if !h.rfc5424 {
		m.parseRFC3164Body(h.rest)
		return m, nil
	}
	s := h.rest
	for _, field := range [...]*string{&m.Host, &m.App, &m.Process, &m.ID} {
		word, rest, ok := strings.Cut(s, " ")
		if !ok || word == "" {
			return Message{}, formatError("syslog of RFC 5424", "it lacks one of host, application, process, message ID and structured data")
		}
		*field, s = dashToEmpty(word), rest
	}
	data, text, ok := parseStructuredData(s)
	if !ok || text != "" && text[0] != ' ' {
		return Message{}, formatError("syslog of RFC 5424", `%.40q begins neither with "-" nor with structured data like [id key="value"]`, s)
	}
	m.Data, m.Text = data, strings.TrimPrefix(strings.TrimPrefix(text, " "), "\ufeff")
	return m, nil
}

// parseRFC3164Body parses "host app[process]: text". Local messages lack the host, and some lack the application.
func (m *Message) parseRFC3164Body(s string) {
	if word, rest, _ := strings.Cut(s, " "); !strings.HasSuffix(word, ":") || isAddress(word) {
		m.Host, s = dashToEmpty(word), strings.TrimLeft(rest, " ")
	}
	word, text, _ := strings.Cut(s, " ")
	if end := strings.Index(word, "]:"); end > 0 && end+2 < len(word) && isProcessTag(word[:end]) { // no space follows the colon
		word, text = s[:end+2], s[end+2:]
	}
	tag, ok := strings.CutSuffix(word, ":")
	if app, process, found := strings.Cut(tag, "["); found && app != "" && strings.HasSuffix(process, "]") {
		m.App, m.Process, m.Text = app, process[:len(process)-1], text
	} else if ok {
		m.App, m.Text = tag, text
	} else {
		m.Text = s
	}
}

// isProcessTag reports whether s is an application name followed by "[" and a process ID, such as "app[12".
func isProcessTag(s string) bool {
	app, digits, _ := strings.Cut(s, "[")
	return app != "" && digits != "" && parseDigits(digits) >= 0
}

// parseStructuredData parses the structured data at the start of s.
func parseStructuredData(s string) (data []Element, rest string, ok bool) {
	if rest, ok := strings.CutPrefix(s, "-"); ok {
		return nil, rest, true
	}
	for strings.HasPrefix(s, "[") {
		n := strings.IndexAny(s, " ]")
		if n < 2 {
			return nil, "", false
		}
		e := Element{ID: s[1:n]}
		for s = s[n:]; strings.HasPrefix(s, " "); {
			key, value, _ := strings.Cut(s[1:], "=")
			if n = keyOrValueLen(value, false); n < 2 || value[0] != '"' || key == "" || strings.ContainsAny(key, ` ]"`) {
				return nil, "", false
			}
			text := value[1 : n-1]
			if strings.Contains(text, `\`) {
				text = structuredDataUnescaper.Replace(text)
			}
			e.Pairs, s = append(e.Pairs, Pair{key, text}), value[n:]
		}
		if s, ok = strings.CutPrefix(s, "]"); !ok {
			return nil, "", false
		}
		data = append(data, e)
	}
	return data, s, data != nil
}

var structuredDataUnescaper = strings.NewReplacer(`\"`, `"`, `\\`, `\`, `\]`, `]`)
