package plan

import (
	"unsafe"

	stages "github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/naming"
	"github.com/millrace/millrace/internal/sql/physical"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// This file builds the inputs of a query: tables and VALUES.

// An openTable is a table whose transforms are in a pipeline. For a stream of upserts, the table of current rows is added
// only if a query needs it.
type openTable struct {
	input   Input
	upserts Upserts
	current *Input
	// changes has the upserts together with the conditional deletions, if the input has those.
	changes Upserts
}

// offerVersions lets an upgrade fill a new temporal join from the current rows, once the pipeline has both.
// [transforms.UpsertTable] does so itself for a table with deletions.
func (o *openTable) offerVersions() {
	if o.current == nil || o.upserts.Collection() == nil || o.input.Deleted != nil {
		return
	}
	var scratch model.Pipeline
	convert := transforms.Map(transforms.CreateList(&scratch, []Pair{{}}), func(kv Pair) model.KV[value.Row, *value.Row] {
		return model.KVOf(kv.Key, new(kv.Value))
	})
	stages.Annotate(o.current.collection.Producer, stages.StoredVersions{Stream: o.upserts.Collection(), Convert: convert.Collection().Producer})
}

// recordUse passes the columns that the scan n evaluates to OnUse.
func (t *Table) recordUse(n *physical.Node, copied logical.ColumnSet) {
	if t.OnUse != nil {
		needed := lists.Map(n.Logical.Defines, func(c *expr.Column) bool { return n.Needed[c] })
		interpreted := lists.Map(n.Logical.Defines, func(c *expr.Column) bool { return n.Needed[c] && !copied[c] })
		t.OnUse(needed, interpreted)
	}
}

// recordTemporalUse adds the columns that the right side n of a temporal join evaluates to JoinedAsOf.
func (t *Table) recordTemporalUse(n *physical.Node) {
	if t.JoinedAsOf == nil {
		t.JoinedAsOf = make([]bool, len(t.Columns))
	}
	for i, c := range n.Logical.Defines {
		t.JoinedAsOf[i] = t.JoinedAsOf[i] || n.Needed[c]
	}
}

// open adds the source of a table, unless the pipeline has it already and can share it. The node n is a scan of the table.
func (b *builder) open(t *Table, n *physical.Node, inOrder bool) *openTable {
	t.recordUse(n, b.copied)
	if o := t.opened[b.pipeline]; o != nil {
		return o
	}

	// Later queries may need any column of a shared source.
	shared := b.sharesSource(t)
	use := Use{Name: t.Name, InOrder: shared || inOrder, CollectsRejected: b.RejectedTable != ""}
	use.Needed = lists.Map(n.Logical.Defines, func(c *expr.Column) bool { return shared || n.Needed[c] })
	use.AcceptsBatches = b.Transient && t.Key == nil && t.EventTime == "" && !b.skipsFailingRows()
	if !shared {
		use.Name = b.names.Name(t.Name)
		use.Ranges = b.rangesOf(t, n)
	}
	if b.Transient && !shared { // a join may need the rows of a shared source before it is ready
		use.Gate = new(Gate)
	}

	first := len(b.pipeline.Nodes())
	if t.ReadsRejected {
		return &openTable{input: b.rejectedInput()}
	}
	input, err := t.Open(b.pipeline, use)
	n.Logical.Check(err)
	if input.collection == nil {
		n.Logical.Check(ErrReported)
	}
	input.setGate(use.Gate)
	b.describeNew(first, "table "+t.Name)
	if input.Rejected.Collection() != nil {
		b.addRejected(input.Rejected)
	}

	o := &openTable{input: input}
	if input.stored != nil {
		o.upserts = input.stored.Versions
	}
	if shared {
		if t.opened == nil {
			t.opened = map[*model.Pipeline]*openTable{}
		}
		t.opened[b.pipeline] = o
	}
	return o
}

// tableRelation returns the relation that reads the columns of the scan n from an input.
func tableRelation(t *Table, n *physical.Node, input Input) *relation {
	r := newRelation(input)
	r.table = t
	for i, c := range n.Logical.Defines {
		if i < len(input.Columns) {
			r.columns[c] = input.column(i)
		} else if n.Needed[c] {
			r.columns[c] = input.provided(t.Columns[i].Name)
		}
	}
	if position := n.Logical.Position; n.Needed[position] {
		r.columns[position] = input.provided(PositionColumn)
	}
	return r
}

func (b *builder) scan(n *physical.Node, s *physical.Scan) *relation {
	t := s.Table.(*Table)
	o := b.open(t, n, s.InOrder)
	input := withoutShortRows(o.input, o.input.stored.requiredWidth(t, n))
	if s.StoresRows && input.stored == nil {
		input = b.currentRows(t, n, o)
	}
	r := tableRelation(t, n, input)
	r.checkAmbiguities(t, n.Logical.Defines, s.StoresRows)
	r.generated = t.generatedIn(n)
	return r
}

// currentRows returns the latest row of each key in a stream of upserts. All queries of a pipeline share those rows.
func (b *builder) currentRows(t *Table, n *physical.Node, o *openTable) Input {
	if o.current != nil {
		return *o.current
	}
	name := naming.TableRows(t.Schema(), t.Signature)
	var rows model.PCollection[Pair]
	columns := n.Logical.Defines
	conditional := conditionalRows{flag: len(columns)}
	switch {
	case o.input.Expected != nil:
		versions := b.versions(t, n)
		rows = conditional.table(o.changes, versions, o.input.Lateness, name)
	case o.input.Deleted != nil:
		rows = transforms.UpsertTable(b.versions(t, n), o.input.Lateness, name)
	default: // UpsertTable would drop the first row of a key if it is late
		rows = transforms.Table(b.keyedRows(t, n, o.input), name)
	}
	if o.input.Deleted != nil && o.input.KeysInOrder {
		stages.Annotate(checked(rows).Collection().Producer, stages.KeysInOrder{})
	}

	stored := relationOf(rows, nil, columns)
	if o.input.Expected != nil {
		stored.input = conditional.withoutVacantRows(stored.input)
	}
	stored.bindImplicit(t, columns)
	o.current = &stored.input
	o.current.Columns = lists.Map(columns, func(c *expr.Column) expr.Eval { return stored.columns[c].eval })
	if o.input.MayHaveInvalid {
		o.current.Columns = RejectingInvalid(o.current.Columns, t.Columns)
	}
	o.offerVersions()
	return *o.current
}

// keyedRows returns the rows of an input by primary key, with all columns. If the input has deletions, a last column marks
// them.
func (b *builder) keyedRows(t *Table, n *physical.Node, input Input) model.PCollection[Pair] {
	if input.Expected != nil {
		input = withExpectedRows(input)
	}
	r := tableRelation(t, n, input)

	// Storing an ambiguous column is not a use of it, unless it is in the key.
	unambiguous := tableRelation(t, n, input)
	unambiguous.checkAmbiguities(t, n.Logical.Defines, false)

	// Failures before the table are a stream, which would prevent an edit from rebuilding the table of rejected rows.
	r.cannotFail = input.HasValidKeys && len(t.Generated) == 0

	var key []*expr.Expr
	for _, i := range t.Key {
		c := n.Logical.Defines[i]
		key = append(key, expr.Of(c))
		column := unambiguous.columns[c]
		r.require(func(p unsafe.Pointer) value.Value {
			if column.eval(p).Null {
				value.Fail("column %s of the primary key of %s is NULL; correct the row, or remove the primary key", c.Name, t.Name)
			}
			return value.OfBool(true)
		})
	}

	// A deletion has only its key, so its other columns must not be evaluated.
	explicit := t.Schema().Explicit()
	row := logical.References(n.Logical.Defines[:explicit])
	if input.Deleted != nil {
		flag := &expr.Column{Type: value.Bool.Type()}
		r.columns[flag] = compiledColumn{eval: input.Deleted}
		for i, e := range row {
			row[i] = b.Call(n.Logical.Pos, "case", []*expr.Expr{expr.Of(flag), expr.Const(e.Type, value.Null), e})
		}
		row = append(row, expr.Of(flag))
	}

	// The selection does not depend on the query, whereas a self-join changes the origins of the columns.
	stored := layout{exprs: row, optional: logical.References(n.Logical.Defines[explicit:]), keepsInvalid: input.MayHaveInvalid}
	return b.selected(r, layout{exprs: key, isKey: true}, stored, "all")
}

// versions returns the changes of a table with a primary key. The rows have all columns, except in a [StoredTable].
func (b *builder) versions(t *Table, n *physical.Node) Upserts {
	o := b.open(t, n, true)
	if o.upserts.Collection() != nil {
		return o.upserts
	}
	defer b.describeNew(len(b.pipeline.Nodes()), "table "+t.Name)
	rows := b.keyedRows(t, n, o.input)
	name := model.Name(t.Name + "/versions")
	if o.input.kind().Updating {
		changes := transforms.Changes(rows, model.Name(t.Name+"/changes"))
		o.upserts = transforms.Map(changes, func(c transforms.Change[Pair]) model.KV[value.Row, *value.Row] {
			if c.Kind == transforms.Delete {
				return model.KV[value.Row, *value.Row]{Key: c.Old.Key}
			}
			return model.KVOf(c.New.Key, new(c.New.Value))
		}, name)
	} else if o.input.Expected != nil {
		conditional := conditionalRows{flag: len(n.Logical.Defines)}
		o.changes = transforms.Map(rows, conditional.upsert, name)
		o.upserts = conditional.versions(o.changes, model.Name(t.Name+"/unconditional versions"))
	} else {
		flag := len(n.Logical.Defines) // see keyedRows
		o.upserts = transforms.Map(rows, func(kv Pair) model.KV[value.Row, *value.Row] {
			if o.input.Deleted != nil && kv.Value.Word(flag).IsTrue() {
				return model.KV[value.Row, *value.Row]{Key: kv.Key}
			}
			return model.KVOf(kv.Key, new(kv.Value))
		}, name)
	}
	o.offerVersions()
	return checked(o.upserts)
}

func (b *builder) values(n *physical.Node, v *physical.Values) *relation {
	columns := n.Logical.Defines
	kinds := lists.Map(columns, func(c *expr.Column) value.Kind { return c.Type.Kind })
	var rows []Pair
	var texts []string
	for i, row := range v.Rows {
		entries := lists.Map(row, func(e *expr.Expr) value.Value { return e.Constant("an entry of VALUES") })
		kv := Pair{Value: value.RowOf(kinds, entries...)}
		if n.Needed[n.Logical.Position] {
			kv.Key = value.RowOf([]value.Kind{value.Text}, value.Value{S: string(AppendOrdinal(nil, int64(i)))})
		}
		rows = append(rows, kv)
		texts = append(texts, string(kv.Value))
	}
	digest := naming.Digest(texts...)
	r := relationOf(transforms.CreateList(b.pipeline, rows, b.names.Values(digest)), []*expr.Column{n.Logical.Position}, columns)
	r.constants = digest
	b.operatorOf(r.input.collection.Producer).Constant = true
	return r
}
