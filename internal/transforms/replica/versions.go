package replica

import (
	"reflect"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/transforms/tablerows"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// VersionedTable is like [Table], and has the same state. It also returns each version of the rows, in the form that
// [transforms.JoinAsOf] expects. A join that an upgrade adds starts with the current rows.
func VersionedTable[R ~string](edits model.PCollection[model.KV[R, Edit[R]]], format Format[R], opts ...model.Option) (rows model.PCollection[model.KV[R, R]], versions model.PCollection[model.KV[R, *R]]) {
	p := edits.Pipeline()
	var table *model.Node
	p.InScope(p.ScopeName("UpsertTable", opts), func() {
		d := definition(transforms.Window(edits, asTable, columnsOf(opts)), format)
		d.Outputs = []reflect.Type{reflect.TypeFor[model.KV[R, R]](), reflect.TypeFor[model.KV[R, *R]]()}
		table = p.Add(d)
	})
	rows = model.OutputOf[model.KV[R, R]](p, table, 0)
	versions = model.OutputOf[model.KV[R, *R]](p, table, 1)
	if table == nil { // the pipeline has its error
		return rows, versions
	}

	// Versions are never retracted, so they are a stream like the edits.
	versions.Collection().Windowing = edits.Collection().Windowing

	var scratch model.Pipeline
	convert := transforms.Map(transforms.CreateList(&scratch, []model.KV[R, R]{{}}), func(row model.KV[R, R]) model.KV[R, *R] {
		return model.KVOf(row.Key, new(row.Value))
	})
	plan.Annotate(table, plan.StoredVersions{Stream: versions.Collection(), Convert: convert.Collection().Producer})
	return rows, versions
}

// withVersions returns a function like replace that also emits the new version of the row.
func withVersions[R ~string](replace func(key R, old, now tablerows.Row[R]), emit engine.Emit[model.KV[R, *R]]) func(key R, old, now tablerows.Row[R]) {
	var meta model.Meta
	var version model.KV[R, *R]
	return func(key R, old, now tablerows.Row[R]) {
		replace(key, old, now)

		meta = model.Meta{Timestamp: now.Said, Window: model.GlobalWindow, Pane: model.NoPane}
		version = model.KV[R, *R]{Key: key}
		if now.Pane != tablerows.NoRow {
			version.Value = new(now.Value)
		}
		emit(&meta, &version)
	}
}
