package plan

import (
	"fmt"

	"github.com/millrace/millrace/model"
)

// ColumnsOf returns the columns of the SQL rows that are the keys and values of c. The values are nil if c has no such
// rows.
func ColumnsOf(c *model.Collection) (key, value []string) {
	n := c.Producer
	for n.ValueColumns == nil && len(n.Inputs) > 0 && n.Inputs[0].Type == c.Type && n.Traits.KeepsKeys && n.Class == model.Fused {
		n = n.Inputs[0].Producer
	}
	return n.KeyColumns, n.ValueColumns
}

// StoredColumnsOf returns the columns of the SQL rows that a keyed transform receives and emits, by their role. It returns
// nil for other transforms.
func StoredColumnsOf(n *model.Node) map[string][]string {
	if n.Class != model.Exchange {
		return nil
	}
	columns := map[string][]string{}
	for i, c := range n.Inputs {
		if key, value := ColumnsOf(c); value != nil {
			columns["key"], columns[fmt.Sprint("input ", i+1)] = key, value
		}
	}
	if len(columns) == 0 {
		return nil
	} else if n.ValueColumns != nil {
		columns["result key"], columns["result"] = n.KeyColumns, n.ValueColumns
	}
	return columns
}

// DerivedRevision starts the [model.Revision] of a transform that an SQL query computes from tables. An edited query may
// no longer have the transform, and nothing is lost with its state.
const DerivedRevision = "derived from tables "

// SelectionRevision starts the [model.Revision] of the filters and expressions that an SQL query applies to a bounded
// input. That input is read only once, so an edit cannot take effect afterwards.
const SelectionRevision = "selection "
