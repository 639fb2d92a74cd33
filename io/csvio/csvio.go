// Package csvio reads and writes CSV files as rows of a Go struct.
//
// This connector shares package textio's code for listing, decompressing, splitting, resuming and committing files. It
// adds the RFC 4180 grammar and the conversion between CSV records and structs. The conversion is set up once per type
// and file, and needs no per-row reflection.
//
// Invariants: a row is either read completely or reported as a [RowError] with its location. After a RowError, reading
// can continue at the next record. Values written by [Write] round-trip through [Read], provided that text is UTF-8 and
// the Spreadsheet option is off.
//
// See docs/connectors/csv.md.
//
// # Structs
//
// Each exported field maps to a column, named after the field or its tag. If no column has exactly that name,
// matching ignores case and whitespace:
//
//	type Order struct {
//		ID     string
//		Amount int       `csv:"amount_cents"`
//		Placed time.Time `csv:"placed_at,layout=2006-01-02 15:04:05"`
//		Coupon *string   `csv:"coupon,optional"`
//		Notes  string    `csv:"-"` // no column
//	}
//
// A field may be a string, a bool, a number, a [time.Time], a [time.Duration], a type with UnmarshalText and
// MarshalText, or a pointer to one of those. Fields of embedded structs are also columns. Enclose a name that
// contains a comma in single quotes: `csv:"'a,b',optional"`.
//
// An empty cell is an error unless its field is text or a pointer. A pointer field becomes nil, except that a pointer
// to text points to the empty string if the empty cell is quoted. With the "optional" option, the column may be missing
// and an empty cell leaves the field zero; a zero time means no event time (see [Options.EventTime]).
//
// # Times
//
// Times are RFC 3339 unless the tag ends with a "layout" option. The layout is a [time.Parse] layout, or "unix",
// "unixms" or "unixus" for seconds, milliseconds or microseconds since the epoch. A layout that does not round-trip
// is a construction error. Examples are another language's format, such as "%Y-%m-%d", a 12-hour clock without AM or
// PM, and a zone abbreviation (MST) without an offset (-0700), whose meaning depends on the machine.
//
// The machine's time zone is never used. If the layout has no zone, times are read and written in the time zone of the
// Zone option, which defaults to UTC. A layout containing the word Z, UTC or GMT always means UTC. A time is also
// written in UTC if the layout cannot represent its offset, such as an offset with seconds in RFC 3339, or if its zone
// name could not be parsed back. Precision beyond the layout, such as fractional seconds, is dropped. A leap second is
// read as the following second, and 24:00 as the start of the next day. For dates without a year, see
// [Options.LastDay].
//
// # Records
//
// Quoted fields may contain commas, line endings and doubled quotes. Lines end in "\n", "\r\n" or "\r" (see
// [Options.LineEnd]); line endings within quotes are preserved. Every record must have as many fields as the header.
//
// Empty lines are skipped, as are whitespace-only lines if there are several columns. By default, a line of only commas
// is skipped too, unless all fields are pointers to text: [Write] has no other form for such a row of nils.
//
// If the first record does not match the fields, the header is sought among the next 20. The records above it are
// skipped as a title if they cannot be rows: each has another number of fields or is at least half empty. One may
// fill its row if an empty line precedes the header.
//
// [Options] support other dialects: separators, quotes, escapes, encodings, comments, lines before the header, null
// markers, short and long rows, decimal commas, and whitespace around fields.
//
// A record with unbalanced quotes is malformed. Only its first line is rejected, and reading continues at the next
// line.
package csvio
