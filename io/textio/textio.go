// Package textio reads and writes files of lines, plain or compressed.
//
// It is a connector: it gives a runner lines for a pipeline, and puts lines in files when
// the runner says that they are final. It shares the code below it with other connectors of
// files: how files are cut, and how they become visible.
//
// Its invariants: each line is read once, wherever the reading is interrupted and resumed;
// and a file that can be seen is complete.
//
// Files must not change while a run reads them. A change is an error. It is noticed when a
// piece of the file is opened, and when its end is reached, before a last line without a
// line end is taken for whole. Lines before that have been read by then. The size, the
// first and the last 4096 bytes, and the time of the last write are compared. So a change
// in the middle goes unnoticed if it leaves both the size and that time.
//
// A line ends in "\n" or "\r\n", or at the end of its file, and comes without its end. A
// byte order mark at the beginning of a file is not part of its first line. If it is that of
// UTF-16, the lines are converted to UTF-8. Beyond that, lines are bytes: nothing checks that
// they are UTF-8. [Options] name other encodings, and "\r" as a line end.
//
// Plain text, gzip and zstd are read and written. Archives and other compressions, such as
// bzip2 or xz, are errors. They are recognized by their first bytes or their names.
package textio
