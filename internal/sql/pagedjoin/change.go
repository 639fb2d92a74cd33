package pagedjoin

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
)

// A change has the rows of one key in an atomic update.
type change struct {
	added, removed []value.Row
	at             model.Timestamp
}

func (c *change) reset() {
	c.added = emptied(c.added)
	c.removed = emptied(c.removed)
}

// emptied returns a list for reuse. A long one is released, because each key of a large update has its own.
func emptied[T any](list []T) []T {
	const maxReusedLen = 64
	if cap(list) > maxReusedLen {
		return nil
	}
	clear(list)
	return list[:0]
}

// cancelEqualRows drops the rows that are both added and removed, so that their results stay.
func (c *change) cancelEqualRows() {
	if len(c.added) == 0 || len(c.removed) == 0 {
		return
	}
	if len(c.added) == 1 && len(c.removed) == 1 { // the common update needs no map
		if c.added[0] == c.removed[0] {
			c.reset()
		}
		return
	}

	surplus := make(map[value.Row]int)
	for _, row := range c.added {
		surplus[row]++
	}
	for _, row := range c.removed {
		surplus[row]--
	}
	c.added = keepSurplus(c.added, surplus, 1)
	c.removed = keepSurplus(c.removed, surplus, -1)
}

// keepSurplus keeps each row as often as its surplus says, if that has the given sign.
func keepSurplus(rows []value.Row, surplus map[value.Row]int, sign int) []value.Row {
	return slices.DeleteFunc(rows, func(row value.Row) bool {
		if surplus[row]*sign <= 0 {
			return true
		}
		surplus[row] -= sign
		return false
	})
}
