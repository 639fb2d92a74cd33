package blocks

import (
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// This file detects consumers that were added to a table. Such a consumer would lack the table's rows, and yet receive
// their retractions.

// TablesReadBy returns the sorted names of the tables whose retractions reach n, if n is a sink or has state.
func TablesReadBy(n *model.Node) []string {
	_, isSink := n.Spec.(engine.SinkSpec)
	if !isSink && (n.Class != model.Exchange || isStateless(n)) {
		return nil
	}
	tables := map[string]string{}
	for _, in := range n.Inputs {
		if in.Windowing.TakenBack != nil {
			maps.Copy(tables, pathLogic{}.of(in))
		}
	}
	return slices.Sorted(maps.Keys(tables))
}

// readersByTable returns the names of each table's consumers.
func readersByTable(p *model.Pipeline) map[string][]string {
	readers := map[string][]string{}
	for _, n := range p.Nodes() {
		for _, table := range TablesReadBy(n) {
			readers[table] = append(readers[table], n.Name)
		}
	}
	return readers
}

// checkNoReaderAdded returns an error if a table has a consumer that has not received its saved rows.
func (id *logIdentity) checkNoReaderAdded(current *logIdentity) error {
	if id.Readers == nil { // an earlier release has saved the state
		return nil
	}
	for _, name := range current.Readers {
		if !slices.Contains(id.Readers, name) {
			return fmt.Errorf("%s is a new consumer of this table, and this runner cannot send it the saved rows; remove it, or start without the savepoint and read the input again", name)
		}
	}
	return nil
}
