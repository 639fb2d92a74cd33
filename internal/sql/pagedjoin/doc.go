// Package pagedjoin is the operator of a SQL join without windows. It stores rows and no results.
//
// The rows of a join key are divided into small pages by their hashes. A change of a row reads and writes the head of its key
// and the row's own page, and reads the pages of the other side one at a time. Its cost and memory therefore do not depend
// on the number of rows on its own side. Pages need only the point reads of a [backend.Table], and a page of narrow rows
// takes less memory and fewer reads than an entry for each row would. Until a side loses a row, it is a list instead, to which
// a row is added without reading a page.
//
// A retraction must have the timestamp and pane of its result. A pair is emitted when the later of its rows arrives, so each
// row records one pane, and a pair has the later of the two:
//
//	                  right 0, pane 1   right 1, pane 3
//	left 0, pane 0    pane 1            pane 3
//	left 1, pane 2    pane 2            pane 3
//
// A row with a result of its own, in an outer, semi or anti join, has no emitted pairs. It records the pane of that result.
//
// State that has one value for each key is converted to pages when it is restored; see convert.go.
//
// Invariant: the operator refers to no entry of its table by its number, so it can evict at any point.
package pagedjoin
