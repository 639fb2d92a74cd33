// Package filesource reads the files that match a pattern as splits that can be read in parallel and resumed from a
// checkpoint. File connectors supply a decoder that converts lines to elements.
//
// It implements [source.Source] for those connectors and is independent of the file format. [Source] divides files
// into splits, [Cursor] divides content into lines, and a position (position.go) records the progress within a
// split.
//
// Invariant: each line is read exactly once, however files are split. A line belongs to the byte range [start, end)
// that contains its first byte. Unless start is 0, the range's reader first discards everything up to and including the
// first line ending at or after offset start-1. Every reader reads its last line to completion, even beyond the end of
// its range.
//
// If records may span lines, a file is split only at verified record boundaries (boundaries.go), or not at all. A file
// that is not split may still be decoded on several cores (parallel.go).
//
// Offsets count bytes in the file's own encoding, and lines are converted to UTF-8 as they are read, so splitting
// and resuming work alike for every encoding and line ending (text.go).
//
// A compressed file is one split, because reaching an offset, including on resume, requires decompressing everything
// before it. This also applies to multi-frame Zstandard files: a frame need not declare its content size or start at
// a line boundary.
//
// The pattern "-" is standard input, a single split that cannot be resumed (stdin.go).
//
// A source that follows its files has a single split (follow.go). The position of that split, called the ledger, lists
// the files and their read offsets. A periodic directory scan (scan.go) updates the ledger from the file system, and
// the reader alternates between the files (turn.go). Unread data holds the watermark (watermark.go), as does a last
// line that may be incomplete (unterminated.go). A rewritten file is not read again (edited.go, digest.go). The store
// interface (store.go) lists and opens files. To keep checkpoints small, many unstarted splits can be stored as one
// range of file names (fold.go).
//
// Generic code is compiled again for each element type, in each package that uses it, so it only moves elements. All
// else is on non-generic types, whose optional interfaces [source.As] finds through Unwrap (facade.go).
package filesource
