package plan

import (
	"context"
	"time"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/keylookup"
	"github.com/millrace/millrace/internal/sql/physical"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// This file builds the join that queries a table for the keys of a stream.

// A KeyQuery finds the rows of a table by the values of some columns.
type KeyQuery struct {
	keylookup.Options
	// Run returns at least the rows that equal one of the keys, each once. A key has the text of a value for each column, with
	// times in UTC. The errors are as for [keylookup.Table.Query].
	Run func(ctx context.Context, keys [][]string) ([]value.Row, error)
	// Describe annotates the transform that calls Run, which is the last of its pipeline.
	Describe func(p *model.Pipeline, n *model.Node)
	// Columns has the function for each column of the table, which is evaluated on a pointer to a row.
	Columns []expr.Eval
}

// byKey joins a stream with the rows that a table has for its keys.
func (j *joinBuilder) byKey() model.PCollection[Pair] {
	left := j.leftRows(physical.WhenInputEnds)
	op := j.Right.Op.(*physical.KeyQueries)
	table := op.Table.(*Table)
	table.recordUse(j.Right.Node, nil)
	query := table.QueryByKey(op.Columns)

	// The database may ignore case or padding, so the rows are matched by the same keys as a whole load.
	index := j.indexer(table, query.Columns)
	run := func(ctx context.Context, keys []value.Row) (found rowsByKey, err error) {
		defer value.Catch(&err)
		rows, err := query.Run(ctx, j.keyTexts(op, keys))
		return index(rows), err
	}
	right := keylookup.Table{Options: query.Options, CanMatch: j.canMatch, Query: run}
	results := checked(keylookup.Add(left, right, &j.sharedIn(j.pipeline).lookupUsage, j.names.KeyLookup(j.Join, table.Name)))
	query.Describe(j.pipeline, results.Collection().Producer)

	emit := j.matchEmitter()
	return transforms.Do(results, func(_ context.Context, e model.Element[keylookup.Result], out transforms.Output[Pair]) error {
		emit(e.Value.Left, e.Value.Right, out)
		return nil
	}, j.names.Named("matches"), showing(j.Left.Stored, j.Right.Stored))
}

// canMatch reports whether a left key has a value in each strict column.
func (j *joinBuilder) canMatch(key value.Row) bool {
	for i, isStrict := range j.Strict {
		if isStrict && key.Get(i).Null {
			return false
		}
	}
	return true
}

// keyTexts converts left keys for [KeyQuery.Run].
func (j *joinBuilder) keyTexts(op *physical.KeyQueries, keys []value.Row) [][]string {
	texts := make([][]string, len(keys))
	for i, key := range keys {
		for _, k := range op.Keys {
			texts[i] = append(texts[i], value.Format(j.Left.Keys[k].Type, key.Get(k), time.UTC))
		}
	}
	return texts
}
