package logs

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// CRI parses the container logs that containerd and CRI-O write on Kubernetes nodes:
//
//	2024-03-01T12:00:00.000000000Z stdout F message
//
// The runtime splits a long message into several lines, and tags all but the last with P instead of F.
// CRI does not join them.
type CRI struct {
	// KeepPartial returns the lines tagged P as entries with Partial set. By default they are errors,
	// so that a fragment is not mistaken for a message.
	KeepPartial bool
}

// A ContainerEntry is a line of a CRI container log.
type ContainerEntry struct {
	Time time.Time
	// Stream is "stdout" or "stderr".
	Stream string
	// Partial is true if the message continues in the next entry of the same file and stream.
	Partial bool
	Text    string
}

// Time returns the time of a line, or [model.NoTimestamp] if the line is not in the CRI format.
func (CRI) Time(line string) model.Timestamp {
	e, ok := parseContainerEntry(line)
	return toTimestamp(e.Time, ok)
}

// Parse parses a line.
func (f CRI) Parse(_ context.Context, line string) (ContainerEntry, error) {
	e, ok := parseContainerEntry(line)
	switch {
	case !ok && isBlank(line):
		return ContainerEntry{}, errBlankLine
	case !ok && strings.HasPrefix(line, `{"log":`):
		return ContainerEntry{}, formatError("in the CRI format", "it is in Docker's json-file format; read the file with jsonio")
	case !ok:
		return ContainerEntry{}, formatError("in the CRI format", "it does not begin like 2024-03-01T12:00:00.000000000Z stdout F")
	case e.Partial && !f.KeepPartial:
		return ContainerEntry{}, errPartialCRILine
	}
	return e, nil
}

var (
	errPartialCRILine = transforms.Permanent(errors.New("logs: the line is a fragment (tag P) of a message that the container runtime split, and the next F line of its stream is the last fragment; " +
		"set CRI.KeepPartial to receive fragments, or raise the runtime's limit (max_container_log_line_size in containerd)"))
	errUnexpectedCRILine = transforms.Permanent(errors.New("logs: the line is from a CRI container log; parse it with logs.CRI first, and then parse its Text"))
)

func parseContainerEntry(line string) (e ContainerEntry, ok bool) {
	timestamp, rest, _ := strings.Cut(line, " ")
	if e.Stream, rest, _ = strings.Cut(rest, " "); e.Stream != "stdout" && e.Stream != "stderr" {
		return ContainerEntry{}, false
	}
	tags, text, _ := strings.Cut(rest, " ")
	tag, _, _ := strings.Cut(tags, ":") // the format reserves further tags
	e.Time, ok = parseRFC3339(timestamp, nil)
	e.Partial, e.Text = tag == "P", text
	return e, ok && (tag == "P" || tag == "F")
}
