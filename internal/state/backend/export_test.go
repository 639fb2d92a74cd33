package backend

// Outdated reports whether the index of a table had to be recreated.
func (t *Table) Outdated() bool { return t.spill.indexOutdated }

// Noted returns how long the list of changed entries is.
func (t *Table) Noted() int { return len(t.changed) }

// MostValueBytes lets a test lower the limit.
var MostValueBytes = &maxValueBytes
