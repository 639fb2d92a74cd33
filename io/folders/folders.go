// Package folders partitions file output into directories, for example one per day or customer.
//
//	csvio.WriteBy(sales, "out/sales", folders.By[Sale]{
//		{Name: "day", Time: time.DateOnly},
//		{Name: "customer", Key: func(s Sale) string { return s.Customer }},
//	}, csvio.WriteOptions{Suffix: ".csv"})
//
// This writes files such as out/day=2024-02-29/customer=ada/sales-00000-of-00004.csv. [Level.Key] describes
// how keys are escaped.
//
// All file connectors accept a [By]. Invariant: every distinct key, whatever its text, maps to its own directory
// inside the output directory.
package folders

import "time"

// By lists one to six directory levels below the output directory, outermost first.
type By[T any] []Level[T]

// A Level creates one directory per value. Exactly one of Key, Window and Time must be set to supply the value.
type Level[T any] struct {
	// Name, if set, makes the directory name "<Name>=<value>", as Hive, Spark and DuckDB expect; otherwise the name
	// is the value alone. It has at most 32 ASCII letters, digits and "_", and starts with a letter.
	Name string
	// Key returns the value that selects an element's directory. The value may be any text. Key is called concurrently.
	//
	// So that each key has a distinct directory on every file system, its bytes are percent-encoded, except lowercase
	// ASCII letters, digits, and "-", "_" and "." inside the name. Names that Windows reserves are also escaped, and the
	// empty key becomes __HIVE_DEFAULT_PARTITION__.
	//
	// A key over 200 encoded bytes, or fewer with four or more levels, is truncated and given a hash suffix, so also store
	// long keys in the row.
	Key func(T) string
	// Window is a layout of package time, such as time.DateOnly. The value is the start of the element's
	// window. An element of the global window is an error.
	Window string
	// Time is a layout of package time. The value is the element's event time.
	Time string
	// Zone is the time zone in which Window and Time are formatted. If Zone is nil, the time zone of the input's calendar
	// windows is used, or UTC if the input has other windows.
	Zone *time.Location
	// KeepCase leaves upper-case letters in a Key unescaped: "DE" instead of "%44%45". It is an error on a
	// case-insensitive file system, as on macOS and Windows.
	KeepCase bool
	// Marker, such as "_SUCCESS", names an empty file that WriteBy creates in each directory of this level, once its period
	// and windows have expired and all its files are committed. Later rows for the directory are dropped as late; pass
	// WriteBy a model.LateData to collect them. The levels up to this one must identify a period, such as a day. Only one
	// level can have a Marker.
	//
	// With Overwrite, the markers of an earlier job are removed at the first commit, before its files. On the direct
	// runner, an upgrade can add a marker, for the partitions that receive rows from then on. Removing it drops state.
	Marker string
}
