// Package filesource reads the files that match a pattern, as splits that can be read at the same
// time and resumed where they were left. Connectors of files put a decoder on top of it, which makes
// elements of lines.
//
// It stands below the connectors, and does not know what the lines mean; it implements
// [source.Source] for them. It has three main parts: [Source] cuts files into splits, [Cursor] cuts
// content into lines, and a position (position.go) says where a split was left.
//
// The invariant: each line is read once, however files are cut. A range [start, end) of a file owns
// the lines that start in it. The reader of a range that does not begin the file skips everything up
// to the first line end at start-1 or later. It reads the last line that it owns to its end, beyond
// the range.
//
// Offsets count the bytes of a file in its own encoding, and a line is converted to UTF-8 when it is
// read. So files of every encoding and line end are cut and resumed alike (text.go).
//
// A compressed file is one split, since a place in its content can only be reached by decompressing
// everything before it. Resuming in one costs the same. This also holds for Zstandard files of
// several frames: a frame need not say how much content it has, nor begin where a line does.
//
// Files that are followed are one split (follow.go). Its position is a ledger of the files, a look
// (look.go) finds out what has become of them, and they are read in turns (turn.go). A store
// (store.go) lists and opens files. A fold (fold.go) stands for many splits in a checkpoint.
package filesource
