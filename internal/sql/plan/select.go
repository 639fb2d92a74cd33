package plan

import (
	"slices"
	"unsafe"

	stages "github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/naming"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/model"
)

// A layout describes the columns of a row that is built from a relation.
type layout struct {
	exprs []*expr.Expr
	// optional has further columns, which the rows of earlier releases lack. They are not part of names and digests.
	optional []*expr.Expr
	isKey    bool // equal values must have equal bytes
	// The key of a join has strict columns, in which NULL matches nothing. Such a row is dropped, unless unmatched is set.
	// That suffix then keeps its key different from all keys of the other side.
	strict    []bool
	unmatched string
	// keepsInvalid is set for the rows of a table, which store invalid values; see [Input.MayHaveInvalid].
	keepsInvalid bool
	// isNotRetained is set if the consumer keeps no part of a row, so that the rows of a batch can share an allocation.
	isNotRetained bool
}

type columnWriter struct {
	eval                    expr.Eval
	typ                     value.Type
	word, normalize, strict bool
	keepsInvalid            bool
	tag                     byte // of a word
	// field, if not zero, has the word, and replaces eval.
	field Field
}

func (l layout) writers(r *relation, evals []expr.Eval) []columnWriter {
	writers := make([]columnWriter, len(l.exprs))
	for i, e := range l.exprs {
		normalize := l.isKey && !e.Type.Kind.IsNormal()
		writers[i] = columnWriter{
			eval:         evals[i],
			typ:          e.Type,
			word:         e.Type.Kind.IsWord() && !normalize,
			normalize:    normalize,
			strict:       l.strict != nil && l.strict[i],
			keepsInvalid: l.keepsInvalid,
			tag:          value.WordTag(e.Type.Kind, 0),
		}
		if writers[i].word {
			writers[i].field = r.fieldOf(e)
		}
	}
	return writers
}

// appendRow appends a row to b, and reports whether a strict column is NULL. The argument p is the result of
// [expr.Batch.Enter] for the element.
func appendRow(b []byte, writers []columnWriter, element, p unsafe.Pointer) (_ []byte, hasNull bool) {
	start := len(b)
	b = value.StartRow(b, len(writers))
	for i := range writers {
		w := &writers[i]
		if w.field.Size != 0 {
			value.SetTagged(b[start+value.SlotBytes(i):], w.tag, w.field.load(element))
			continue
		}
		switch v := w.eval(p); {
		case v.Null:
			hasNull = hasNull || w.strict
			if w.keepsInvalid && v.IsInvalid() {
				value.SetInvalid(b[start:], i)
			}
		case w.word:
			value.SetTagged(b[start+value.SlotBytes(i):], w.tag, v.N)
		case w.normalize:
			b = value.Set(b, start, i, w.typ.Kind, value.Normalize(w.typ, v))
		default:
			b = value.Set(b, start, i, w.typ.Kind, v)
		}
	}
	return b, hasNull
}

// setWords is like appendRow for columns that are all words. The row must be zero.
func setWords(row []byte, writers []columnWriter, element, p unsafe.Pointer) (hasNull bool) {
	for i := range writers {
		w := &writers[i]
		if w.field.Size != 0 {
			value.SetTagged(row[value.SlotBytes(i):], w.tag, w.field.load(element))
			continue
		}
		v := w.eval(p)
		if !v.Null {
			value.SetTagged(row[value.SlotBytes(i):], w.tag, v.N)
			continue
		}
		hasNull = hasNull || w.strict
		if w.keepsInvalid && v.IsInvalid() {
			value.SetInvalid(row, i)
		}
	}
	return hasNull
}

// A selector is the pending filters and projections of a relation, compiled together.
type selector struct {
	*expr.Batch
	tests    []fieldTest // the conditions before those of where
	where    []expr.Eval
	key, row []columnWriter
	// unmatched is that of the key's layout.
	unmatched string
	interrupt *Interrupt
	// hasFixedSize is set if all pairs have the same size.
	hasFixedSize bool
}

func (r *relation) selector(key, row layout, interrupt *Interrupt) *selector {
	tests, where := r.cutFieldTests(slices.Concat(r.where, r.implied))
	exprs := slices.Concat(where, key.exprs, row.exprs)
	for _, e := range exprs[len(where):] {
		r.eval(e) // reports mistakes
	}
	b := expr.NewBatch(exprs, func(ref *expr.Expr) (*expr.Expr, expr.Eval) {
		return r.columns[ref.Column].pending, r.columns[ref.Column].eval
	})
	columns := b.Evals[len(where):]
	s := &selector{
		Batch:     b,
		tests:     tests,
		where:     b.Evals[:len(where)],
		key:       key.writers(r, columns),
		row:       row.writers(r, columns[len(key.exprs):]),
		unmatched: key.unmatched,
		interrupt: interrupt,
	}
	s.hasFixedSize = s.unmatched == "" && !slices.ContainsFunc(slices.Concat(s.key, s.row), func(w columnWriter) bool { return !w.word })
	return s
}

// apply sets out to the pair of an element, which takes one allocation, and reports whether there is one.
func (s *selector) apply(element unsafe.Pointer, out *Pair) bool {
	s.interrupt.check()
	for i := range s.tests {
		if !s.tests[i].accepts(element) {
			return false
		}
	}

	p := s.Enter(element)
	for _, condition := range s.where {
		if !condition(p).IsTrue() {
			s.Leave(p)
			return false
		}
	}
	var keep bool
	if s.hasFixedSize {
		keep = s.encodeWords(element, p, out)
	} else {
		keep = s.encode(element, p, out)
	}
	s.Leave(p)
	return keep
}

// encodeWords is encode for pairs of a fixed size, which can be written in their final place.
func (s *selector) encodeWords(element, p unsafe.Pointer, out *Pair) bool {
	keyBytes := value.SlotBytes(len(s.key))
	buf := make([]byte, keyBytes+value.SlotBytes(len(s.row)))
	if keyBytes > 0 && setWords(buf, s.key, element, p) {
		return false
	}
	setWords(buf[keyBytes:], s.row, element, p)
	both := value.Row(value.View(buf))
	out.Key, out.Value = both[:keyBytes], both[keyBytes:]
	return true
}

func (s *selector) encode(element, p unsafe.Pointer, out *Pair) bool {
	var scratch [256]byte
	buf, hasNull := scratch[:0], false
	if len(s.key) > 0 {
		buf, hasNull = appendRow(buf, s.key, element, p)
	}
	if hasNull && s.unmatched == "" {
		return false
	} else if hasNull {
		buf = append(buf, s.unmatched...)
	}
	n := len(buf)
	if len(s.row) > 0 {
		buf, _ = appendRow(buf, s.row, element, p)
	}
	both := value.Row(buf)
	out.Key, out.Value = both[:n], both[n:]
	return true
}

// rows applies the pending filters and projections of r, and returns pairs with the given layouts.
func (b *builder) rows(r *relation, key, row layout) model.PCollection[Pair] {
	key = key.withOptionalPosition()
	row = row.withOptionalPosition()
	return b.selected(r, key, row, r.selection(key, row))
}

// withOptionalPosition moves the position, if l has one, to its optional columns.
func (l layout) withOptionalPosition() layout {
	if others, position := logical.CutPosition(l.exprs); position != nil {
		l.exprs = others
		l.optional = append([]*expr.Expr{position}, l.optional...)
	}
	return l
}

// complete returns the layout that has the optional columns of l among its others.
func (l layout) complete() layout {
	l.exprs = slices.Concat(l.exprs, l.optional)
	l.optional = nil
	return l
}

// selected is like rows, with the label that identifies the selection if r is read once.
func (b *builder) selected(r *relation, key, row layout, label string) model.PCollection[Pair] {
	if r.input.flow != nil && !b.skipsFailingRows() {
		return b.rowsOfFlow(r, key.complete(), row.complete())
	}
	opts := []model.Option{b.names.Named("select"), showing(key.exprs, row.exprs)}
	if r.readOnce() {
		opts = append(opts, model.Revision(stages.SelectionRevision+label))
	}
	apply := r.selector(key.complete(), row.complete(), b.Interrupt).apply
	isUpdating := r.input.kind().Updating
	logic := r.logic(key, row)
	switch {
	case b.skipsFailingRows() && !r.cannotFail:
		apply = b.skippingFailedRows(r, apply, logic)
		logic = append(logic, "skips failing rows")
	case isUpdating:
		apply = r.namingFailedRows(apply)
	case b.Interrupt != nil && r.input.Locate != nil:
		apply = r.input.locatingFailedRows(apply)
	}
	rows := checked(r.input.filterMap(apply, opts...))
	if isUpdating {
		b.withholdFailures(rows.Collection().Producer, r.isSelectionFallible(key, row))
	} else if s := r.batchSelection(key.complete(), row.complete(), b.Interrupt); s != nil {
		stages.Annotate(rows.Collection().Producer, stages.MapsBatches{NewMapper: s.newMapper})
	}
	b.recordSelection(rows.Collection().Producer, r, label, naming.Digest(naming.Signature(key.exprs, row.exprs)...))
	return WithLogic(rows, logic...)
}

// require adds a condition that has no expression.
func (r *relation) require(condition expr.Eval) {
	c := &expr.Column{Type: value.Bool.Type()}
	r.columns[c], r.where = compiledColumn{eval: condition}, append(slices.Clip(r.where), expr.Of(c))
}

// showing names the columns of a transform's output, for traces and inspection.
func showing(key, row []*expr.Expr) model.Option {
	key, _ = logical.CutPosition(key)
	row, _ = logical.CutPosition(row)
	label := func(e *expr.Expr) string { return value.Label(expr.Shorten(e.String()), e.Type) }
	return func(d *model.Definition) { d.KeyColumns, d.ValueColumns = lists.Map(key, label), lists.Map(row, label) }
}

// selection returns the label of the filters and expressions that are applied to r.
func (r *relation) selection(key, row layout) string {
	text := (*expr.Expr).Canonical
	if r.mixed { // the origin of a union's column also describes the table's side, which may be edited
		text = r.byPosition
	}
	return naming.Selection(text, r.constants, r.where, key.exprs, row.exprs)
}

// byPosition is like [expr.Expr.Canonical], but identifies columns by their positions in the elements of r.
func (r *relation) byPosition(e *expr.Expr) string {
	switch c := r.columns[e.Column]; {
	case c.pending != nil:
		return r.byPosition(c.pending)
	case c.position != "":
		return "column " + c.position
	case e.Op == "":
		return e.Canonical()
	}
	return naming.Digest(append(lists.Map(e.Args, r.byPosition), e.Op)...)
}
