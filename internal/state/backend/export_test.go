package backend

// Outdated reports whether the table's index had to be rebuilt.
func (t *Table) Outdated() bool { return t.spill.indexOutdated }

// Noted returns the length of the list of changed entries.
func (t *Table) Noted() int { return len(t.dirtyEntries) }

// MaxValueBytesForTest lets a test lower the maximum value size.
var MaxValueBytesForTest = &maxValueBytes
