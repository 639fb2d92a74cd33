package jsonio

import (
	"bytes"
	"fmt"

	"github.com/millrace/millrace/io/internal/jsondecode"
)

// This file recognizes formats that wrap JSON rows in something else.

// isCRI reports whether line has the prefix of a Kubernetes (CRI) container log: "<time> <stream> <tags>".
func isCRI(line []byte) bool {
	if len(line) < len("2006-01-02T15:04:05Z stdout F") || line[4] != '-' || line[10] != 'T' || line[0] < '0' || line[0] > '9' {
		return false
	}
	_, rest, _ := bytes.Cut(line, []byte(" "))
	return bytes.HasPrefix(rest, []byte("stdout ")) || bytes.HasPrefix(rest, []byte("stderr "))
}

// criMessage returns the message of a line for which isCRI is true, and whether another line continues it.
func criMessage(line []byte) (message []byte, partial bool) {
	var tags []byte
	for range 3 {
		tags, line, _ = bytes.Cut(line, []byte(" "))
	}
	return jsondecode.Trim(line), bytes.HasPrefix(tags, []byte("P"))
}

// decodeCRI is like [decoder.decode], for the message in a CRI container log line. The parts of a multi-line message
// are not joined, because a split boundary or a checkpoint may fall between them.
func (d *decoder) decodeCRI(message []byte, partial, checkUTF8 bool) *fieldError {
	if partial {
		return fieldErrorf("", "partial line (tag P) in a CRI container log: the container runtime split a long message; raise the runtime's line size limit, or read the file with textio and join the parts")
	}
	f := d.decode(message, checkUTF8)
	if f != nil {
		f.err = fmt.Errorf("decoding the message of a CRI container log: %w", f.err)
	}
	return f
}

// wrapperFormatError returns an error if the JSON object b is in a known format that wraps the actual rows, such as a
// CloudTrail file. It is called when b has none of the fields of the row type s.
func wrapperFormatError(s *jsondecode.Shape, b []byte) *fieldError {
	var log, stream bool
	for key, value := range jsondecode.Members(b) {
		log, stream = log || string(key) == "log", stream || string(key) == "stream"
		format := ""
		switch {
		case value[0] != '[':
			continue
		case string(key) == "Records":
			format = ", as in AWS CloudTrail files"
		case !startsWithRow(s, value):
			continue
		}
		return fieldErrorf("", "object has none of the fields of %v, which are %s; it has an array of rows under the key %q%s; read it as struct{ Rows []%v `json:%q` }, emit the Rows with transforms.FlatMap, and set event times after that instead of with TimeField",
			s.Type, s.FieldNames(), key, format, s.Type, key)
	}
	if log && stream {
		return fieldErrorf("", "object has none of the fields of %v; it is a line of Docker's json-file log; read it as struct{ Log string }, and decode Log with transforms.TryMap", s.Type)
	}
	return nil
}

// startsWithRow reports whether the first element of array is an object with a field of s.
func startsWithRow(s *jsondecode.Shape, array []byte) bool {
	first := jsondecode.TrimLeft(array[1:])
	if first[0] != '{' {
		return false
	}
	for key := range jsondecode.Members(first) {
		if s.FindField(key) >= 0 {
			return true
		}
	}
	return false
}
