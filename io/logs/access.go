package logs

import (
	"context"
	"net/netip"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/millrace/millrace/model"
)

// An Access is a line of a web server's log. A field that the line lacks, or has as "-", is zero.
type Access struct {
	// VirtualHost is the field before the client, such as "example.com:443".
	VirtualHost string
	// Client is an address or host name, or a comma-separated list of them.
	Client      string
	Ident, User string
	Time        time.Time
	// Request is the request line. Method, Target and Protocol are its parts, or "" if it is not an HTTP request.
	Request                  string
	Method, Target, Protocol string
	Status                   int
	Bytes                    int64
	Referer, UserAgent       string
	// Extra is the unparsed rest of the line.
	Extra string
}

// AccessTime returns the time of a line that [ParseAccess] reads, or [model.NoTimestamp] if it finds none.
func AccessTime(line string) model.Timestamp {
	t, _, _, ok := accessTime(line)
	return toTimestamp(t, ok)
}

// accessTime returns the time of a line and the text before and after the time. The client chooses the user name field,
// which may therefore look like a time. Servers escape quotes in user names, so only the real time is followed by an
// unescaped quote.
func accessTime(line string) (t time.Time, before, after string, ok bool) {
	end := strings.Index(line, `] "`)
	start := strings.LastIndexByte(line[:max(end, 0)], '[')
	if start < 0 {
		return t, "", "", false
	}
	before, s, after := line[:start], line[start+1:end], line[end+2:]
	if len(s) < 26 || s[2] != '/' || s[6] != '/' || s[11] != ':' {
		t, ok = parseRFC3339(s, nil)
		return t, before, after, ok && strings.ContainsAny(s[19:], "Zz+-")
	}
	t, offset, ok := parseTimeOfDay(parseDigits(s[7:11]), parseMonth(s[3:6]), parseDigits(s[:2]), s[12:])
	if ok {
		t, ok = applyOffset(t, strings.TrimPrefix(offset, " "))
	}
	return t, before, after, ok
}

// ParseAccess parses a line in the common or combined log format of Apache, nginx and others:
//
//	203.0.113.7 - ada [29/Feb/2024:12:00:10 +0100] "GET / HTTP/1.1" 200 512 "https://example.com/" "curl/8.5"
//
// The line may start with a virtual host and end with extra fields. Escapes such as \" and \x22 are decoded, unless
// the field would then contain control characters or invalid UTF-8.
func ParseAccess(_ context.Context, line string) (Access, error) {
	const format = "in the common or combined format of web servers"
	if err := rejectBlankOrCRILine(line); err != nil {
		return Access{}, err
	}
	t, before, rest, ok := accessTime(line)
	if !ok {
		return Access{}, formatError(format, "it has no time like [29/Feb/2024:12:00:10 +0000] before a quoted request")
	}
	a := Access{Time: t}
	if !a.setClient(strings.TrimSuffix(before, " ")) {
		return Access{}, formatError(format, "%.60q is not a client, an identity and a user", before)
	}
	if a.Request, rest, ok = cutQuoted(rest); !ok {
		return Access{}, formatError(format, "unterminated quote in the request")
	}
	a.splitRequest()
	status, rest, _ := strings.Cut(rest, " ")
	size, rest, _ := strings.Cut(rest, " ")
	if status != "-" && (len(status) != 3 || parseDigits(status) < 0) {
		return Access{}, formatError(format, "%.20q is not a status code", status)
	}
	if size != "-" && parseDigits(size) < 0 {
		return Access{}, formatError(format, "%.20q is not a byte count", size)
	}
	a.Status, a.Bytes = int(max(parseDigits(status), 0)), max(parseDigits(size), 0)
	if strings.HasPrefix(rest, `"`) {
		referer, afterReferer, ok := cutQuoted(rest)
		if ok && strings.HasPrefix(afterReferer, `"`) {
			a.Referer = referer
			a.UserAgent, rest, ok = cutQuoted(afterReferer)
		}
		if !ok {
			return Access{}, formatError(format, "unterminated quote in the referer or user agent")
		}
	}
	a.Extra = rest
	return a, nil
}

// setClient parses the fields before the time. A user name may contain spaces.
func (a *Access) setClient(s string) bool {
	first, rest := cutAddressList(s)
	second, rest := cutAddressList(rest)
	if third, user, ok := strings.Cut(rest, " "); ok && second != "-" && (third == "-" || isAddress(second)) {
		a.VirtualHost, first, second, rest = dashToEmpty(first), second, third, user
	}
	if first == "" || second == "" || rest == "" || second != "-" && strings.Contains(rest, " ") {
		return false
	}
	if rest == `""` { // Apache's empty name
		rest = ""
	}
	a.Client, a.Ident, a.User = dashToEmpty(first), dashToEmpty(second), decodeEscapes(dashToEmpty(rest))
	return true
}

// cutAddressList cuts s at the first space that does not follow a comma.
func cutAddressList(s string) (list, rest string) {
	for i := range len(s) {
		if s[i] == ' ' && (i == 0 || s[i-1] != ',') {
			return s[:i], s[i+1:]
		}
	}
	return s, ""
}

func isAddress(s string) bool {
	_, err := netip.ParseAddr(s)
	return err == nil
}

func (a *Access) splitRequest() {
	method, target, _ := strings.Cut(a.Request, " ")
	if method == "" || strings.ContainsFunc(method, func(r rune) bool { return (r < 'A' || r > 'Z') && r != '-' && r != '_' }) {
		return
	}
	if i := strings.LastIndexByte(target, ' '); i > 0 && strings.HasPrefix(target[i+1:], "HTTP/") {
		a.Method, a.Target, a.Protocol = method, target[:i], target[i+1:]
	} else if i < 0 && strings.HasPrefix(target, "/") { // HTTP/0.9 names no protocol
		a.Method, a.Target = method, target
	}
}

// cutQuoted returns the quoted field at the start of s and the text after the following space.
func cutQuoted(s string) (field, rest string, ok bool) {
	for i := 1; i < len(s); i++ {
		if s[i] == '\\' {
			i++
		} else if s[i] == '"' && (i+1 == len(s) || s[i+1] == ' ') {
			return decodeEscapes(dashToEmpty(s[1:i])), s[min(i+2, len(s)):], true
		}
	}
	return "", s, false
}

// decodeEscapes decodes a web server's escapes in s. It returns s if the result would not be printable text.
func decodeEscapes(s string) string {
	if !strings.Contains(s, `\`) {
		return s
	}
	text := make([]byte, 0, len(s))
	for i := 0; i < len(s); i++ {
		switch rest := s[i+1:]; {
		case s[i] != '\\':
			text = append(text, s[i])
		case strings.HasPrefix(rest, `"`), strings.HasPrefix(rest, `\`):
			text, i = append(text, rest[0]), i+1
		case len(rest) >= 3 && rest[0] == 'x':
			b, err := strconv.ParseUint(rest[1:3], 16, 8)
			if err != nil {
				return s
			}
			text, i = append(text, byte(b)), i+3
		default: // such as \n
			return s
		}
	}
	if decoded := string(text); utf8.ValidString(decoded) && !strings.ContainsFunc(decoded, unicode.IsControl) {
		return decoded
	}
	return s
}
