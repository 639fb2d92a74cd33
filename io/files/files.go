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
// If a file has any other content in place of rows that were read, and was not rotated, the job fails after Settle,
// because rows that were emitted cannot be withdrawn. A file that stays empty or absent for Settle starts again.
//
// A last line without a line ending waits, and holds the watermark, until it is known to be complete. That is so in a
// bucket and at the end of compressed data. After Settle, it is also so for a whole JSON value, in a log that has
// been rotated, and with AssumeComplete. If a writer then continues the line, the job fails, unless Reread or
// AssumeComplete is set.
//
// The source ignores trailing NUL bytes in an uncompressed file until the file is known to be complete. It has
// no other protection against a copy tool that preallocates the file or writes it out of order. A disk error, or an
// inaccessible directory before the first wildcard, fails the job.
//
// Some losses leave no trace in the files, so the source warns of their conditions:
//   - The newest file has disappeared during an outage longer than Settle.
//   - A file is rotated by copying and truncating. This warning appears once per run.
//   - A file is written again with the same size and the same first and last 4 KiB, and the source has no checksum of
//     the rest. That applies to Parquet in a bucket, and to a file that only an older release has read.
//
// A file that appears and disappears between two scans is never listed. If a local file above 256 KiB grows in place,
// the source compares only the first and last 4 KiB of its earlier content.
type Follow struct {
	// Every is the polling interval. 0 means one second. With many files, the interval is at least one second per
	// 10,000 files.
	Every time.Duration
	// Settle is how long the source waits for a file to stop changing. After that, a Parquet file is read, truncated
	// compressed data suspends its file, and an unterminated last line raises a warning. 0 means a minute.
	Settle time.Duration
	// AssumeComplete declares that a writer never pauses for Settle within a line, as when finished files are moved
	// into the directory. An unterminated last line is then read after Settle.
	AssumeComplete bool
	// Reread reads a rewritten or copied file from the beginning, instead of failing the job. Use it if repeated rows
	// are harmless, as in a table with a key, or if a rewritten file has only new rows, as a log that is rotated without a copy.
	Reread bool
	// Delay is the minimum lag of the watermark behind the wall clock, in addition to OutOfOrderness. It keeps one
	// writer's lines from making those of a slower writer late, and never advances the watermark. 0 means one minute, or
	// FollowClock if that is shorter.
	Delay time.Duration
	// FollowClock advances the watermark to the wall clock minus FollowClock, once all files have been read and no line
	// has arrived for that long, so that the last window fires. A line that is then written more than FollowClock after
	// its event time may be late, so for hourly files it must exceed an hour. With 0, the watermark waits for the next line.
	FollowClock time.Duration
	// IgnoreClock removes the lag of Delay, so that the watermark reaches the latest event time at once.
	IgnoreClock bool
	// MaxAhead is how far an event time may be ahead of the wall clock and still advance the watermark. A line beyond
	// that is kept, and raises a warning. 0 means source.DefaultMaxAhead.
	MaxAhead time.Duration
	// Forget is how long a file is tracked after its last write. It bounds the source's state if files are never removed.
	// A newly discovered file whose last write is older than Forget is skipped, except when the source starts for the
	// first time. If a file is written to after it was forgotten, it is read again from the beginning. 0 tracks files for
	// as long as they exist.
	Forget time.Duration
}
