package plan

import (
	"fmt"
	"slices"
	"strings"
	"unsafe"

	stages "github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/physical"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/metric"
	"github.com/millrace/millrace/transforms"
)

// This file builds the table of rejected rows: those that a source has skipped, those for which an expression has failed,
// and those that an operator has dropped as late.

// RejectedColumns are the columns of that table.
var RejectedColumns = lists.Map([]string{"kind", "origin", "input", "reason"}, func(name string) value.Field {
	return value.Field{Name: name, Type: value.Text.Type()}
})

// RejectedRow returns a row with [RejectedColumns]. The input may have any bytes, but the result is valid in every sink.
func RejectedRow(kind, origin, input, reason string) value.Row {
	values := lists.Map([]string{kind, origin, input, reason}, func(s string) value.Value {
		if strings.ContainsRune(s, 0) || strings.ToValidUTF8(s, "") != s {
			return value.OfBytes([]byte(s))
		}
		return value.Value{S: s}
	})
	return value.RowOf(slices.Repeat([]value.Kind{value.Text}, len(values)), values...)
}

// rejectedRows collects the rejected rows of one pipeline.
type rejectedRows struct {
	parts []model.PCollection[Pair]
	// wasRead is set once a statement has read the rows, so that it would lack any further part. isBeingRead is set if that
	// is the current statement.
	wasRead, isBeingRead bool
}

// beginReading returns how the rejected rows arrive.
func (r *rejectedRows) beginReading() (kind physical.InputKind) {
	r.wasRead = true
	r.isBeingRead = true
	for _, part := range r.parts {
		partKind := InputOf(part, nil).kind()
		kind.Updating = kind.Updating || partKind.Updating
		kind.Unbounded = kind.Unbounded || partKind.Unbounded
	}
	return kind
}

func (b *builder) rejected() *rejectedRows { return &b.sharedIn(b.pipeline).rejected }

func (b *builder) addRejected(rows model.PCollection[Pair]) {
	r := b.rejected()
	if r.wasRead {
		syntax.Pos{}.Fail("%s can reject rows that table %s would lack, because that table has already been read; "+
			"read it in a statement of its own, at the end of the script", b.statement.title, b.RejectedTable)
	}
	r.parts = append(r.parts, checked(rows))
}

// rejectedUnion implements describe.RejectedRows.
type rejectedUnion struct{ stages.Annotation }

func (rejectedUnion) CollectsRejectedRows() {}

// rejectedInput returns the union of all rejected rows.
func (b *builder) rejectedInput() Input {
	r := b.rejected()
	strategy := physical.WhenInputEnds
	if r.beginReading().Updating {
		strategy = physical.AsTable
	}
	parts := lists.Map(r.parts, func(part model.PCollection[Pair]) model.PCollection[Pair] { return inWindows(b, part, strategy) })
	if len(parts) == 0 {
		parts = append(parts, transforms.CreateList(b.pipeline, []Pair{}, b.names.Values("none")))
	}
	all := parts[0]
	if len(parts) > 1 {
		all = transforms.Flatten(parts...)
		stages.Annotate(checked(all).Collection().Producer, rejectedUnion{})
	}

	var columns []expr.Eval
	for i := range RejectedColumns {
		columns = append(columns, RowColumn(unsafe.Offsetof(Pair{}.Value), i, value.Text))
	}
	return InputOf(checked(all), columns)
}

// skipsFailingRows is false for the statement that reads the rejected rows, whose own failures would be lost.
func (b *builder) skipsFailingRows() bool { return b.SkipsFailingRows && !b.rejected().isBeingRead }

// skippingFailedRows returns a function like apply that drops the rows for which it fails. If the script collects those
// rows, a second transform evaluates the function again to find them.
//
// The retraction of such a row fails in the same way. It is dropped too, and removes the row from the rejected ones.
func (b *builder) skippingFailedRows(r *relation, apply func(unsafe.Pointer, *Pair) bool, logic []string) func(unsafe.Pointer, *Pair) bool {
	interrupt := b.Interrupt
	try := func(element unsafe.Pointer, out *Pair) (keep bool, err error) {
		err = value.Try(func() { keep = apply(element, out) })
		interrupt.check()
		return keep && err == nil, err
	}

	if b.RejectedTable != "" {
		describe := r.rowDescriber()
		origin := b.statement.title
		failures := r.input.filterMap(func(element unsafe.Pointer, out *Pair) bool {
			_, err := try(element, out)
			if err != nil {
				*out = Pair{Value: RejectedRow("failed", origin, describe(element), err.Error())}
			}
			return err != nil
		}, b.names.Named("failing rows"))
		b.addRejected(WithLogic(failures, append(slices.Clip(logic), origin)...))
	}

	skipped := metric.NewCounter(b.pipeline, "sql_failed_rows")
	return func(element unsafe.Pointer, out *Pair) bool {
		keep, err := try(element, out)
		if err != nil {
			skipped.Inc()
		}
		return keep
	}
}

// A lateRows has the late rows of one operator.
type lateRows struct {
	data model.LateData[Pair]
	key  []*expr.Expr
	// sides has the stored columns of each input.
	sides [][]*expr.Expr
}

// lateRows returns the options of a transform that drops late rows with the given layouts.
func (b *builder) lateRows(key []*expr.Expr, sides ...[]*expr.Expr) []model.Option {
	if b.RejectedTable == "" || b.rejected().isBeingRead {
		return nil
	}
	l := &lateRows{key: key, sides: sides}
	b.late = append(b.late, l)
	return []model.Option{l.data.To()}
}

// collectLateRows adds the late rows of the operator that has just been built to the rejected ones.
func (b *builder) collectLateRows() {
	for _, l := range b.late {
		late := checked(l.data.Collection())
		origin := b.operatorOf(late.Collection().Producer).Title
		zone := b.Zone
		b.addRejected(transforms.Map(late, func(e model.LateElement[Pair]) Pair {
			at := func(t model.Timestamp) string {
				return value.Format(value.TimestampTZ.Type(), value.Value{N: int64(t)}, zone)
			}
			reason := fmt.Sprintf("its time is %s, and the watermark had reached %s", at(e.Timestamp), at(e.Watermark))
			return Pair{Value: RejectedRow("late", origin, l.describe(e.Value), reason)}
		}, b.names.Named("late rows")))
	}
	b.late = nil
}

// describe shows the columns that the operator has received. A late row of a join does not record its side, so it is shown
// for each side that it fits.
func (l *lateRows) describe(kv Pair) string {
	var readings []string
	for _, columns := range l.sides {
		if fits(kv.Value, columns) {
			cells := slices.Concat(cellsOf(kv.Key, l.key), cellsOf(kv.Value, columns))
			readings = append(readings, "row ("+strings.Join(withoutRepeats(cells), ", ")+")")
		}
	}
	return strings.Join(slices.Compact(readings), " or ")
}

func fits(row value.Row, columns []*expr.Expr) bool {
	if row.Len() != len(columns) {
		return false
	}
	for i, e := range columns {
		if !row.CanHaveKind(i, e.Type.Kind) {
			return false
		}
	}
	return true
}

func cellsOf(row value.Row, columns []*expr.Expr) (cells []string) {
	for i, e := range columns {
		if !e.IsConst() {
			cells = append(cells, expr.Shorten(e.String())+"="+value.Literal(e.Type, row.Get(i)))
		}
	}
	return cells
}

func withoutRepeats(cells []string) (distinct []string) {
	for _, c := range cells {
		if !slices.Contains(distinct, c) {
			distinct = append(distinct, c)
		}
	}
	return distinct
}
