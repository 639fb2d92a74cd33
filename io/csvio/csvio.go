// Package csvio reads and writes files of comma-separated values as rows of a Go struct.
//
// It is a connector. It finds, unpacks, cuts, resumes and commits files as package textio
// does, with the same code. It adds the grammar of RFC 4180, and the conversion between a
// record and a struct. That is worked out once per type and file, and needs no reflection
// per row.
//
// Its invariants: a row is either read whole, or reported as a [RowError] with its place in
// the file, and reading goes on with the next record; and [Read] reads what [Write] has
// written as the same values, if its texts are UTF-8 and it is not for spreadsheets.
//
// The page docs/csv.md lists the options by the habits of files, and the remedy for each message.
//
// # Structs
//
// Each exported field is a column. The column has the name of the field, or the name in the
// field's tag. If no column has exactly that name, case and blanks do not count:
//
//	type Order struct {
//		ID     string
//		Amount int       `csv:"amount_cents"`
//		Placed time.Time `csv:"placed_at,layout=2006-01-02 15:04:05"`
//		Coupon *string   `csv:"coupon,optional"`
//		Notes  string    `csv:"-"` // no column
//	}
//
// A field is a string, a bool, a number, a [time.Time], a [time.Duration], has
// UnmarshalText and MarshalText, or is a pointer to one of those. The fields of an embedded
// struct are columns, too. A name with a comma is put in apostrophes: `csv:"'a,b',optional"`.
//
// An empty cell is an error, except for text, and for pointers, which become nil. A pointer
// to text is nil for an empty cell without quotes, and points to the empty text for one in
// quotes. The option "optional" says that the column may be missing, and that an empty cell
// leaves the field zero; a zero time is no event time (see [Options.EventTime]).
//
// # Times
//
// Times are RFC 3339 unless the option "layout" says otherwise, which must come last. It is
// a layout of [time.Parse], or one of "unix", "unixms" and "unixus", for seconds,
// milliseconds and microseconds since the epoch. A layout that would not read what it
// writes is a mistake. Examples are a layout of another language, such as "%Y-%m-%d", an
// hour of 12 without AM or PM, and the abbreviation of a zone (MST) without an offset
// (-0700), since its meaning depends on the machine.
//
// The time zone of the machine does not matter. Without a zone in the layout, times are
// UTC, unless the options name another Zone: they are read as such, and converted before they
// are written. If the layout has the word Z, UTC or GMT, they are UTC in any case. A time is
// also converted to UTC if the layout cannot write its offset, such as one with seconds in RFC
// 3339, or if the name of its zone could not be read again. Anything finer than the layout,
// such as fractions of a second, is not written. A leap second is read as the second after
// it, and 24:00 as the beginning of the next day. For dates without a year, see [Options.LastDay].
//
// # Records
//
// Fields may be quoted, and then contain commas, line ends and doubled quotes. Lines end in
// "\n", "\r\n" or, see [Options.LineEnd], "\r"; line ends in quotes are kept as they are. Every
// record has as many fields as the header.
//
// Empty lines are skipped, and so are lines of blanks if there are several columns. A line of commas is a
// row only if it makes a good one, and the file has no header or all fields are pointers to text.
//
// [Options] are for files with other habits: other separators, quotes, escapes and encodings, comments, lines
// before the header, words for an empty cell, rows of other widths, decimal commas, and blanks around fields.
//
// A record whose quotes do not match is no CSV. It ends with its first line, and reading
// goes on with the line after it.
package csvio
