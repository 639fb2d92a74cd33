// Package folders says which folder an element is written to: one for each day, or each customer.
//
//	csvio.WriteBy(sales, "out/sales", folders.By[Sale]{
//		{Name: "day", Time: time.DateOnly},
//		{Name: "customer", Key: func(s Sale) string { return s.Customer }},
//	}, csvio.WriteOptions{Suffix: ".csv"})
//
// This writes files such as out/day=2024-02-29/customer=ada/sales-00000-of-00004.csv. docs/writing-files.md
// says how a key becomes a name.
//
// It stands below the connectors of files, which all take a [By]. The invariant: whatever text a key has, it
// has a folder of its own, inside the folder of the output.
package folders

import "time"

// By lists the folders between that of the output and its files, the outermost first. It has one to six levels.
type By[T any] []Level[T]

// A Level is a folder for each value. Exactly one of Key, Window and Time says what the value is.
type Level[T any] struct {
	// Name makes the folder's name "<Name>=<value>", as Hive, Spark and DuckDB read it. Without it, the folder's
	// name is the value. It has at most 32 ASCII letters, digits and "_", and begins with a letter.
	Name string
	// Key returns the value of an element, which may be any text. Several goroutines call it at once.
	Key func(T) string
	// Window is a layout of package time, such as time.DateOnly. The value is the start of the element's
	// window. An element of the global window is an error.
	Window string
	// Time is a layout of package time. The value is the element's event time.
	Time string
	// Zone is where Window and Time are read off the clock; nil is UTC.
	Zone *time.Location
	// KeepCase leaves the capitals of a Key as they are: "DE" instead of "%44%45". It is an error on a file
	// system that takes "DE" and "de" for the same name, as those of macOS and Windows do.
	KeepCase bool
}
