package readall

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// This file decides what happens to a file that cannot be read.

// A quarantinedFile is the element in a quarantine record. It identifies the file across attempts, so it omits the
// cause, whose text may depend on where reading resumed.
type quarantinedFile struct {
	Name string
	Rows int64
}

func (f quarantinedFile) String() string { return f.Name }

// isSkipped reports whether err means a missing file that AllowNoFiles covers.
func (q *queues) isSkipped(file namedFile, err error) bool {
	// The results have only a part of a file that disappears midway, so the output for failed files takes precedence.
	isCollected := q.emitFailed != nil && len(file.Position) > 0
	return q.allowMissing && errors.Is(err, fs.ErrNotExist) && !isCollected
}

// giveUp passes the first file of a queue to the output for failed files or to quarantine. If neither takes the file,
// giveUp fails the task.
func (q *queues) giveUp(queue int, file namedFile, cause error) {
	if q.isUnrelatedToFile(cause) {
		q.fail(file, quarantinedFile{Name: file.String()}, transforms.NoDeadLetter(fmt.Errorf("reading %v: %w", file, cause)))
		return
	}

	element := quarantinedFile{Name: file.String(), Rows: q.emittedRows(queue, file)}
	if q.emitFailed != nil {
		q.collect(file, cause, element.Rows)
		return
	}

	// The rules apply only after another failure, so that a file that was repaired meanwhile is read.
	if !q.quarantineGate.QuarantineIfMatched(file.Timestamp, &element) {
		q.fail(file, element, fmt.Errorf("reading %v: %w; to continue without this file, %s", file, cause, remedyFor(cause)))
	}
}

// rejectEmptyName collects an empty name like that of a missing file, or else returns an error.
func (q *queues) rejectEmptyName(file namedFile) error {
	cause := errors.New("the file name is empty; remove such elements with transforms.Filter")
	if q.emitFailed == nil {
		return cause
	}
	q.collect(file, cause, 0)
	return nil
}

// collect emits a failed file.
func (q *queues) collect(file namedFile, cause error, rows int64) {
	// Without a consumer, the loss would leave no trace.
	if q.discardsFailed {
		q.warnOfSkip(file, "a named file cannot be read, and no transform consumes the FailedFiles", "error", cause, "rows read", rows)
	}
	meta := model.Meta{Timestamp: file.Timestamp, Window: model.GlobalWindow, Pane: model.NoPane}
	q.emitFailed(&meta, &files.FailedFile{Name: file.Name, Cause: describeCause(cause), Rows: rows})
}

// maxCauseRunes limits a cause, which may quote a file's whole header.
const maxCauseRunes = 2000

// describeCause returns the error as one short line of valid UTF-8 without NUL. A sink that rejected the text would stop
// the job on the same file again.
func describeCause(cause error) string {
	text := strings.NewReplacer("\n", "; ", "\r", " ", "\x00", "\uFFFD").Replace(cause.Error())
	text = strings.ToValidUTF8(text, "\uFFFD")
	if utf8.RuneCountInString(text) > maxCauseRunes {
		return fmt.Sprintf("%.*s…", maxCauseRunes-1, text)
	}
	return text
}

// warnOfSkip reports a file whose remaining rows are lost, and which no output records.
func (q *queues) warnOfSkip(file namedFile, message string, attributes ...any) {
	name := file.String()
	warncode.FileSkipped.Report(q.op.Context(), name).Warn(message, append([]any{"file", name}, attributes...)...)
}

// isUnrelatedToFile reports whether err could as well have hit any other file.
func (q *queues) isUnrelatedToFile(err error) bool {
	return q.op.Context().Err() != nil || filesource.IsStoreFailure(err)
}

// fail attributes the task's failure to the file. An error that a timer returns has no element to quarantine.
func (q *queues) fail(file namedFile, element quarantinedFile, err error) {
	q.quarantineGate.Enter(file.Timestamp, &element)
	q.op.FailCurrentElement(err)
}

func remedyFor(cause error) string {
	const remedy = "pass a files.FailedFiles to ReadAll, or restart with -quarantine-after 1"
	if errors.Is(cause, fs.ErrNotExist) {
		return "set AllowNoFiles, " + remedy
	}
	return remedy
}

// emittedRows returns the number of rows of the first file of a queue that have been emitted, in all attempts.
func (q *queues) emittedRows(queue int, file namedFile) int64 {
	r := q.readers[queue]
	if r == nil {
		return file.rowsBeforePosition()
	}
	if r.rowsBefore == files.UnknownRows {
		return files.UnknownRows
	}
	return r.rowsBefore + r.emitted
}
