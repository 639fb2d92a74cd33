package blocks

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// This file records the consumers of each table, so that a restore detects a new one.

// tablesReadBy returns the sorted names of the tables whose retractions reach n, if n is a sink or has state.
func tablesReadBy(n *model.Node) []string {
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
		for _, table := range tablesReadBy(n) {
			readers[table] = append(readers[table], n.Name)
		}
	}
	return readers
}
