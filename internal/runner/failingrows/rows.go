package failingrows

import (
	"fmt"
	"slices"
)

// maxNamedRows bounds the saved size if all rows of a large table fail. Further rows are only counted.
const maxNamedRows = 100

// Rows describes the withheld rows of one transform. The JSON keys are a stored format.
type Rows struct {
	// Named has an entry for each error, which shows the row. Others counts the remaining rows, and has the error of one
	// of them, which may have been retracted.
	Named  []row `json:"named,omitempty"`
	Others row   `json:"others,omitzero"`
}

type row struct {
	Error string `json:"error"`
	Count int64  `json:"count"`
	// checks is the number of checks at which the row has failed, since its input has loaded.
	checks int
}

func (f *Rows) count() int64 {
	total := f.Others.Count
	for _, r := range f.Named {
		total += r.Count
	}
	return total
}

// add counts a row, or with a count of -1 its retraction.
func (f *Rows) add(text string, count int64) {
	i := slices.IndexFunc(f.Named, func(r row) bool { return r.Error == text })
	switch {
	case i >= 0:
		f.Named[i].Count += count
		f.Named = slices.DeleteFunc(f.Named, func(r row) bool { return r.Count == 0 })
	case count > 0 && len(f.Named) < maxNamedRows:
		f.Named = append(f.Named, row{Error: text, Count: count})
	default:
		f.Others.Count += count
		f.Others.Error = text
	}

	// The texts of a row and its retraction differ if a column was renamed between them.
	if f.count() == 0 {
		f.Named = nil
	}
	if f.Others.Count == 0 || f.count() == 0 {
		f.Others = row{}
	}
}

// oldest returns the row that has failed for the longest time. The count of f must not be zero.
func (f *Rows) oldest() row {
	if len(f.Named) > 0 && f.Named[0].checks >= f.Others.checks {
		return f.Named[0]
	}
	others := f.Others
	others.Error = fmt.Sprintf("%d rows fail that were too many to record; one such error was: %s", others.Count, others.Error)
	return others
}

// keepAges copies the number of checks of each row that also is in former.
func (f *Rows) keepAges(former Rows) {
	for i, now := range f.Named {
		at := slices.IndexFunc(former.Named, func(r row) bool { return r.Error == now.Error })
		if at >= 0 {
			f.Named[i].checks = former.Named[at].checks
		}
	}
	if f.Others.Count > 0 {
		f.Others.checks = former.Others.checks
	}
}
