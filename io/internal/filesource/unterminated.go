package filesource

import (
	"errors"
	"io"
	"strings"

	"github.com/millrace/millrace/internal/warncode"
)

// A writer may pause for any time within a line, so silence does not show that a line is complete. The last line of a
// followed file therefore waits for its line ending, unless the file is known to be complete.

// ErrIncompleteRecord reports that the rest of a record has not been written yet.
var ErrIncompleteRecord = errors.New("incomplete record")

// MayGrow reports whether the input is a followed file that is not known to be complete.
func (in *Input) MayGrow() bool { return in.File.live != nil && in.File.live.mayGrow }

// ExtendRecord is like [Cursor.ExtendRecord], but in a file that may grow, the end of the content does not end the record.
func (in *Input) ExtendRecord() error {
	err := in.Cursor.ExtendRecord()
	if err == io.EOF && in.MayGrow() {
		return ErrIncompleteRecord
	}
	return err
}

// isComplete reports whether the end of file e is known to end its last record.
func (f *fileFollower) isComplete(e *trackedFile) bool {
	if !f.hasStoppedChanging(&e.quiet, e.Modified) {
		return false
	}

	// Compressed data and formats that are read whole have an end marker, without which their file is suspended.
	hasEndMarker := e.isCompressed() || f.files.Options.OnlyComplete
	return hasEndMarker || f.store.isRemote() || e.hasSuccessor || f.options.AssumeComplete
}

// findSuccessors marks the rotated files whose writer has continued in a new file.
func (l *directoryScan) findSuccessors() {
	for _, e := range l.Files {
		next := l.byPath[string(e.Origin)]
		e.hasSuccessor = next != nil && next.tracked != e && next.Size > 0
	}
}

// mayReadLastLine reports whether the decoder may see the last line of the open file, which has no known line ending.
func (f *fileFollower) mayReadLastLine(c fileContent, head []byte) (bool, error) {
	t := &f.readSession
	if !t.file.mayGrow {
		return true, nil
	}
	if !t.settled {
		return false, nil
	}
	if f.files.Options.SelfDelimited {
		return true, nil
	}

	// A final "\r" ends the line, whether or not "\n" follows.
	format, _ := f.files.Options.Text.detectEncoding(head)
	unit := format.codeUnitSize()
	last, _, err := c.bytesBefore(c.size, unit)
	return c.size%int64(unit) == 0 && len(last) == unit && format.firstCodeUnit(last) == '\r', err
}

// warnOfUnterminatedLine reports that file e has stopped changing within a record.
func (f *fileFollower) warnOfUnterminatedLine(e *trackedFile) {
	option := f.files.language().Pick("Follow.AssumeComplete", "assume_complete")
	f.warn(warncode.LineUnterminated, e.describeProgress(), "the last record of a file is unterminated; it waits for its end, and holds the watermark",
		"file", string(e.Path), "lines read", e.Line, "to do", "end the record and its line, or set "+option+" if files are complete when they appear")
}

// resumeAfterPartialLine handles a file that has grown since its unterminated last line was emitted. It skips the line
// ending if one was appended, and otherwise warns that the line was emitted in two pieces.
func (f *fileFollower) resumeAfterPartialLine(e *trackedFile, c fileContent) error {
	if !e.Cut {
		return nil
	}
	b, actualEnd, err := c.bytesBefore(e.Offset+2, 3)
	if err != nil || actualEnd <= e.Offset {
		return err
	}
	last, added := b[0], string(b[len(b)-int(actualEnd-e.Offset):])
	if n := len(b) - len(added); n > 0 {
		last = b[n-1]
	}
	e.Cut = false
	switch {
	case strings.HasPrefix(added, "\n"), added == "\r\n":
		e.Offset, e.Line = e.Offset+int64(strings.IndexByte(added, '\n'))+1, e.Line+1
	case last != '\r':
		f.warn(warncode.LineSplit, e.describeProgress(), "a writer has continued the last line of a file that was rotated or declared complete; the remainder becomes a separate line", "file", string(e.Path), "line", e.Line+1)
	}
	return nil
}
