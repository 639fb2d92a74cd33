package filesource

import (
	"errors"
	"io"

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

// SkipRefusedLine moves to the end of a line that [Cursor.RefuseLine] has left unread, if there is one, so that the position
// is between two records. In a file that may grow, it returns [ErrIncompleteRecord] if the line has no ending yet.
func (in *Input) SkipRefusedLine() error {
	if !in.inRefusedLine {
		return nil
	}
	linesBefore := in.lineCount
	err := in.Discard()
	if err == nil && in.lineCount == linesBefore && in.MayGrow() {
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
		// A file that was discovered after its rotation has no Origin.
		log := string(e.Origin)
		if log == "" && !e.Done {
			log = l.activeLogOf(string(e.Path))
		}
		next := l.byPath[log]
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
	f.warn(warncode.LineUnterminated, e.describeProgress(),
		"the last record of a file is unterminated; it is not read, and windows and joins that need this source wait for it",
		"file", string(e.Path), "lines read", e.Line,
		"to do", "if the record is complete, append a line break to the file; if files are always complete when they appear, set "+option)
}

// A lineSequel describes the content after a line that was emitted without its line ending.
type lineSequel struct {
	endingBytes int64 // the length of the line ending that has been appended
	isDecided   bool  // further content cannot belong to the line or its ending
	isContinued bool  // the emitted line was only the first part of a line
}

// sequelOfLastLine examines the content after e.Offset. The argument head is the beginning of the content.
func (f *fileFollower) sequelOfLastLine(e *trackedFile, c fileContent, head []byte) (lineSequel, error) {
	format, _ := f.files.Options.Text.detectEncoding(head)
	unit := int64(format.codeUnitSize())
	b, end, err := c.bytesBefore(e.Offset+2*unit, int(3*unit))

	// codeUnitAt returns 0 for content that has not been written.
	codeUnitAt := func(offset int64) uint16 {
		i := int64(len(b)) - (end - offset)
		if i < 0 || offset+unit > end {
			return 0
		}
		return format.firstCodeUnit(b[i:])
	}
	last := codeUnitAt(e.Offset - unit)
	next := codeUnitAt(e.Offset)
	switch {
	case err != nil || next == 0:
		return lineSequel{}, err
	case next == '\n':
		return lineSequel{endingBytes: unit, isDecided: true}, nil
	case next == '\r' && codeUnitAt(e.Offset+unit) == '\n':
		return lineSequel{endingBytes: 2 * unit, isDecided: true}, nil
	case next == '\r':
		return lineSequel{endingBytes: unit}, nil
	}
	wasWhole := last == '\r' || f.files.Options.SelfDelimited && (last < '0' || last > '9')
	return lineSequel{isDecided: true, isContinued: !wasWhole}, nil
}

// keepsLastLine reports whether s leaves the last emitted line of e as it was. Continuing that line edits a row, so it
// fails the scan unless an option accepts it.
func (l *directoryScan) keepsLastLine(e *trackedFile, s *scannedFile, c fileContent) (bool, error) {
	if !e.Cut || e.isUnchanged(s.Info) {
		return true, nil
	}
	sequel, err := l.sequelOfLastLine(e, c, s.head)
	switch {
	case err != nil || !sequel.isContinued:
		return true, err
	case l.options.Reread:
		return false, nil
	case l.options.AssumeComplete:
		return true, nil
	}
	option := l.files.language().Pick("Follow.AssumeComplete", "assume_complete")
	return false, changedErrorf("line %d of %s was continued after it had been read as complete, so its first part is already a row; "+
		"remove the continuation, which starts at byte %d, or set %s to read it as a separate line", e.Line+1, s.Path, e.Offset, option)
}

// resumeAfterPartialLine handles a file that has grown since its unterminated last line was emitted. It skips the line
// ending if one was appended, and otherwise warns that the line is emitted in two pieces.
func (f *fileFollower) resumeAfterPartialLine(e *trackedFile, c fileContent, head []byte) error {
	if !e.Cut {
		return nil
	}
	sequel, err := f.sequelOfLastLine(e, c, head)
	if err != nil {
		return err
	}
	if sequel.isContinued {
		f.warn(warncode.LineSplit, e.describeProgress(), "a writer has continued the last line of a file that was declared complete; the remainder becomes a separate line", "file", string(e.Path), "line", e.Line+1)
	}
	e.Offset += sequel.endingBytes
	e.Cut = !sequel.isDecided
	if sequel.isDecided && sequel.endingBytes > 0 {
		e.Line++
	}
	return nil
}
