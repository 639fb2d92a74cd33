// Package textio reads and writes line-oriented text files, plain or compressed.
//
// It shares file splitting and atomic publication with the other file connectors.
//
// Invariants: each line is read exactly once, wherever reading is interrupted and resumed; and a visible output file
// is complete.
//
// Files must not change while a job reads them; a change is an error. A file is checked when a split is opened, and
// again at the end of the split, before an unterminated last line is emitted. Lines emitted before that check may come
// from the changed file. The check compares the size, the modification time, and the first and last 4096 bytes, so it
// misses a change in the middle that preserves both size and time.
//
// A line ends with "\n", "\r\n" or the end of the file, and is emitted without its terminator. A byte order mark is
// not part of the first line. With a UTF-16 byte order mark, lines are converted to UTF-8. Otherwise lines are raw
// bytes and are not validated as UTF-8. [Options] select other encodings, and "\r" as a line terminator.
//
// Plain text, gzip and zstd are supported. Archives and other compression formats, such as bzip2 or xz, are
// recognized by their first bytes or file names and rejected.
package textio
