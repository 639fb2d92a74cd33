// Package filesource reads the files that match a pattern as splits that can be read in parallel and resumed from a
// checkpoint. File connectors supply a decoder that converts lines to elements.
//
// It implements [source.Source] for those connectors and is independent of the file format. [Source] divides files
// into splits, [Cursor] divides content into lines, and a position (position.go) records the progress within a
// split.
//
// Invariant: each line is read exactly once, however files are split. A range [start, end) of a file owns the lines
// that start in it. The reader of a range that does not begin the file skips through the first line ending at or
// after start-1, and reads its last line to completion, even beyond the range.
//
// A file that cannot be split may still be decoded on several cores (parallel.go).
//
// Offsets count bytes in the file's own encoding, and lines are converted to UTF-8 as they are read, so splitting
// and resuming work alike for every encoding and line ending (text.go).
//
// A compressed file is one split, because reaching an offset, including on resume, requires decompressing everything
// before it. This also applies to multi-frame Zstandard files: a frame need not declare its content size or start at
// a line boundary.
//
// All followed files form one split (follow.go), whose position is a ledger: a list of the files and their
// offsets. A scan (scan.go)
// reconciles the ledger with the file system, and the files are read in turns (turn.go). A store (store.go) lists
// and opens files. A split range (fold.go) represents many unstarted splits compactly in a checkpoint.
package filesource
