// Package files defines the options shared by all file sources and ReadAll transforms. It performs no I/O.
// docs/connectors/files.md describes how files are discovered, followed and identified.
package files

import "time"

// Follow makes a file source unbounded: it keeps reading new files and lines appended to existing ones. Source
// options take a *Follow; nil reads the files once, and &Follow{} suits logs that are written line by line.
//
// A line without an event time is assigned its file's watermark or, if there is none, the file's modification time.
//
// If a file is replaced within Settle by one that begins with the same content, the source reads only the new content.
// It does the same, with a warning, if a file of at least 4 KiB is removed and its content appears under another name
// within Settle.
//
// The source ignores trailing NUL bytes in an uncompressed file until the file has been unchanged for Settle. It has
// no other protection against a copy tool that preallocates the file or writes it out of order. A disk error, or an
// inaccessible directory before the first wildcard, fails the job.
//
// Some losses leave no trace in the files, so the source warns of their conditions:
//   - The newest file has disappeared during an outage longer than Settle.
//   - A file is rotated by copying and truncating. This warning appears once per run.
//   - A file has a later modification time and the same size.
//
// A file that appears and disappears between two scans is never listed. A file that is both edited and extended between
// two scans counts as extended, because the source does not read it twice.
type Follow struct {
	// Every is the polling interval. 0 means one second. With many files, the interval is at least one second per
	// 10,000 files.
	Every time.Duration
	// Settle is how long a file must stay unchanged to count as complete. If a file ends partway through a line, a record
	// or compressed data, the source waits this long for the remainder. 0 means a minute.
	Settle time.Duration
	// Delay is the maximum expected time between a line's event time and the moment the line is written. The watermark
	// lags the wall clock by at least Delay plus OutOfOrderness. Once no input has arrived for the duration of Delay, the
	// watermark advances with the wall clock so that the last window fires. For hourly files, Delay must exceed an hour.
	// 0 means one minute.
	Delay time.Duration
	// IgnoreClock derives the watermark from event times alone, for files whose times are unrelated to the wall
	// clock. The last window then stays open until later lines arrive.
	IgnoreClock bool
	// Forget is how long a file is tracked after its last write. It bounds the source's state if files are never removed.
	// A newly discovered file whose last write is older than Forget is skipped, except when the source starts for the
	// first time. If a file is written to after it was forgotten, it is read again from the beginning. 0 tracks files for
	// as long as they exist.
	Forget time.Duration
}
