package streamtest

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"github.com/millrace/millrace/model"
)

// formatTime formats t for failure messages. The date is omitted on the first day of the epoch, which most scripts
// use.
func formatTime(t model.Timestamp) string {
	if isOnFirstDay(t) {
		return t.Time().Format("15:04:05.999999")
	}
	return t.String()
}

func isOnFirstDay(t model.Timestamp) bool {
	const day = 24 * 3600 * 1_000_000
	return 0 <= t && t < day
}

func formatWindow(w model.Window) string {
	if isOnFirstDay(w.Start) && isOnFirstDay(w.End) {
		return "[" + formatTime(w.Start) + ", " + formatTime(w.End) + ")"
	}
	return w.String()
}

// formatValue formats a value, on one line if possible.
func formatValue(v any) string {
	r := reflect.ValueOf(v)
	if _, prints := v.(fmt.Stringer); !prints && r.Kind() == reflect.Pointer && !r.IsNil() {
		return "&" + formatValue(r.Elem().Interface())
	}
	if r.Kind() == reflect.String {
		return strconv.Quote(r.String())
	}
	return fmt.Sprintf("%+v", v)
}

// formatList formats values on one line, truncating long lists.
func formatList[T any](values []T) string {
	const limit = 8
	var texts []string
	for _, v := range values[:min(limit, len(values))] {
		texts = append(texts, formatValue(v))
	}
	s := strings.Join(texts, ", ")
	if omitted := len(values) - limit; omitted > 0 {
		s += fmt.Sprintf(" and %d more", omitted)
	}
	return s
}
