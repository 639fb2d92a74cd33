// Package logs parses log lines: web server access logs, logfmt, syslog, and Kubernetes container logs.
//
// It does not read files. Each format provides two functions. One returns a line's time without allocating, for the
// EventTime of [github.com/millrace/millrace/io/textio.Options]. The other returns a struct, for
// [github.com/millrace/millrace/transforms.TryMap]:
//
//	lines := textio.Read(p, "access.log*", textio.Options{EventTime: logs.AccessTime})
//	requests := transforms.TryMap(lines, logs.ParseAccess)
//
// Invariant: both functions return the same time for a line. Times are in UTC. Errors are permanent, so an invalid
// line becomes a dead letter without retries. The error for a blank line wraps [transforms.ErrSkip], so TryMap skips
// that line.
package logs

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// formatError returns the error for a line that does not match a format.
func formatError(format, reason string, args ...any) error {
	return transforms.Permanent(fmt.Errorf("logs: the line is not %s: %s", format, fmt.Sprintf(reason, args...)))
}

var errBlankLine = transforms.Permanent(fmt.Errorf("logs: the line is blank: %w", transforms.ErrSkip))

func isBlank(line string) bool { return skipBlanks(line) == "" }

// rejectBlankOrCRILine returns an error for a blank line or a CRI container log line. The CRI prefix would otherwise be
// misread as fields of the log format.
func rejectBlankOrCRILine(line string) error {
	if isBlank(line) {
		return errBlankLine
	}
	if _, ok := parseContainerEntry(line); ok {
		return errUnexpectedCRILine
	}
	return nil
}

// toTimestamp returns the event time of a line whose time is t.
func toTimestamp(t time.Time, ok bool) model.Timestamp {
	if !ok || t.IsZero() {
		return model.NoTimestamp
	}
	return model.TimestampOf(t)
}

// dashToEmpty returns "" for the dash that logs use for a missing value, and s otherwise.
func dashToEmpty(s string) string {
	if s == "-" {
		return ""
	}
	return s
}
