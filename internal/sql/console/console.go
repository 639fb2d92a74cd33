// Package console prints the results of SQL statements as tables, CSV or JSON lines.
//
// Invariant: a bounded query prints only its final rows, and the results of a script appear in the order of its
// statements.
package console

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/sql/naming"
	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/spill"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// A Console collects the output of one script.
type Console struct {
	// File names the script in errors and reports.
	File string
	// Format is one of [Formats].
	Format string
	// Size, if set, returns the size of the terminal. Control characters are then escaped, tables are cut to that size
	// unless Full is set, and an updating table is redrawn in place.
	Size func() (columns, lines int)
	Full bool
	// FullHint is the means by which the user sets Full.
	FullHint string
	// Enough is called when the only query has printed the rows of its LIMIT.
	Enough func()

	mu      sync.Mutex
	out     *bufio.Writer
	results []*result
	memory  *spill.Memory // nil if rows cannot spill
	writes  bool          // the script has a statement that writes
}

// Formats lists the formats of results. A spreadsheet is CSV in which formulas are escaped.
var Formats = []string{"table", "csv", "json", "spreadsheet"}

// New returns a console that writes to w.
func New(w io.Writer) *Console { return &Console{out: bufio.NewWriterSize(w, 64<<10)} }

// A result is the output of one statement: text, or rows.
type result struct {
	text    string
	printer *printer
	compare func(a, b value.Row) int
	// rows has the rows that are not printed yet, in the order of their arrival, and counts the current rows of an updating
	// result. For a changelog, counts has the net changes since the last update instead, which are printed in changeOrder.
	changeOrder func(a, b value.Row) int
	rows        []value.Row
	counts      map[value.Row]int
	// sorted replaces rows if the job sorts the result, and stored if it has no order and can spill.
	sorted iter.Seq[value.Row]
	stored *spill.Rows
	// live is set if rows are printed as they arrive, and redraws if the current rows replace the screen.
	isQuery, unbounded, live, redraws, dirty bool
	limit                                    int64 // the rows that remain to be accepted, or -1
}

// IsJob reports whether a statement writes or publishes rows as they arrive.
func IsJob(statement syntax.Statement) bool {
	view, isView := statement.(*syntax.CreateView)
	_, isInsert := statement.(*syntax.Insert)
	return isInsert || isView && view.Materialized
}

func writes(statement syntax.Statement) bool {
	_, isCopy := statement.(*syntax.Copy)
	return isCopy || IsJob(statement)
}

// Run executes a script, and adds its queries to p.
func (c *Console) Run(s *script.Session, p *model.Pipeline, statements []syntax.Statement) {
	c.mu.Lock() // Follow is already running
	defer c.mu.Unlock()
	queries := 0
	for _, st := range statements {
		if _, ok := st.(*syntax.Query); ok {
			queries++
		}
	}
	c.memory = s.Memory
	c.writes = slices.ContainsFunc(statements, writes)
	for _, statement := range statements {
		before := len(p.Nodes())
		switch st := statement.(type) {
		case *syntax.Query:
			c.query(s, p, st, queries == 1)
		case *syntax.Explain:
			c.results = append(c.results, &result{text: s.Explain(st.Statement)})
		case *syntax.Describe:
			_, columns := s.Select(st.Query)
			r := &result{printer: c.newPrinter([]value.Field{{Name: "column", Type: value.Text.Type()}, {Name: "type", Type: value.Text.Type()}}, s.Zone)}
			for _, column := range columns {
				r.rows = append(r.rows, value.RowOf([]value.Kind{value.Text, value.Text}, value.Value{S: column.Name}, value.Value{S: column.Type.String()}))
			}
			c.results = append(c.results, r)
		default:
			s.Execute(p, st)
		}
		for _, n := range p.Nodes()[before:] { // the line of the Go program would be the same for all
			n.Site = model.Site{File: c.File, Line: statement.Line()}
		}
	}
}

// firstRows returns the query without its LIMIT if any rows will do, so that it can end after the first ones.
func firstRows(s *script.Session, query *syntax.Query) (_ *syntax.Query, limit int64) {
	if query.Limit == nil || query.OrderBy != nil || query.Offset != nil {
		return query, -1
	}
	s.Bind(query) // checks the limit
	unlimited, n := *query, s.Coerce(s.Scalar(query.Limit, nil, "LIMIT"), value.BigInt, "LIMIT").Constant("LIMIT")
	unlimited.Limit = nil
	q, _ := s.Select(&unlimited)
	_, order := q.SortedColumns(new(model.Pipeline))
	if n.Null || order != nil {
		return query, -1
	}

	// A union of aggregations reads all its input anyway, so it can return the rows of its first branches.
	built := q.Build(new(model.Pipeline), "query", q.Exprs, true)
	if built.Updating || q.IsOrderedByBranch() && built.Shuffled && !built.Unbounded {
		return query, -1
	}
	return &unlimited, n.N
}

func (c *Console) query(s *script.Session, p *model.Pipeline, query *syntax.Query, only bool) {
	r := &result{isQuery: true}
	query, r.limit = firstRows(s, query)
	q, columns := s.Select(query)
	exprs, order := q.PrintedColumns(p)
	name := fmt.Sprint("query ", len(c.results)+1)
	built := q.Build(p, name, exprs, false)
	r.printer, r.unbounded = c.newPrinter(columns, s.Zone), built.Unbounded
	r.redraws = built.Unbounded && built.Updating && c.Format == "table" && c.Size != nil
	r.live = only && (built.Unbounded && !r.redraws || !built.Updating && order == nil && c.Format != "table")
	switch {
	case built.Unbounded && !only:
		query.Fail("this query never ends, so the script can have no other; use INSERT INTO or CREATE MATERIALIZED VIEW for the others")
	case built.Unbounded && !r.redraws:
		script.RejectOrder(query)
	case order == nil && (built.Updating || built.Shuffled): // the arrival order would vary from run to run
		order = byAllColumns(columns)
		r.live = false
	case built.Shuffled && q.IsOrderedByBranch(): // the groups of a branch share one position
		order = append(order, byAllColumns(columns)...)
	}
	if order != nil {
		r.compare = value.TotalOrder(order)
	}
	c.results = append(c.results, r)
	if order != nil && r.limit < 0 && built.SortsInProcess() {
		r.sorted = built.SortedRows(order)
		return
	}
	if order == nil && !r.live && !r.unbounded && c.memory != nil {
		r.stored = spill.NewRows(c.memory, 1)
	}
	rows := built.Rows(nil)
	name += " " + naming.Digest(fmt.Sprint(columns, order)) // a restored job corrects the printed rows, and must be able to read them
	if r.printer.changes = built.Updating && r.live; built.Updating {
		r.counts = map[value.Row]int{}
		r.changeOrder = value.TotalOrder(byAllColumns(columns))
		transforms.ForEach(transforms.Changes(rows, model.Name(name+"/changes")), func(change transforms.Change[plan.Pair]) { c.apply(r, change) }, model.Name(name+"/print"))
		return
	}
	transforms.ForEachElement(rows, func(_ context.Context, e model.Element[plan.Pair]) error {
		c.add(r, e.Value.Value, only)
		return nil
	}, model.Name(name+"/print"))
}

func byAllColumns(columns []value.Field) (order []value.Order) {
	for i, column := range columns {
		order = append(order, value.Order{Column: i, Type: column.Type})
	}
	return order
}

func (c *Console) add(r *result, row value.Row, only bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.limit != 0 {
		r.limit = max(r.limit-1, -1)
		if r.stored != nil {
			r.stored.Add(string(row))
		} else {
			r.rows = append(r.rows, row)
		}
	}
	if r.live && len(r.rows) >= 1000 {
		c.printLive(r)
	}
	if r.limit == 0 && only && !c.writes {
		c.Enough()
	}
}

func (c *Console) apply(r *result, change transforms.Change[plan.Pair]) {
	if change.Kind == transforms.Update && change.Old == change.New {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if change.Kind != transforms.Insert {
		r.count(change.Old.Value, -1)
	}
	if change.Kind != transforms.Delete {
		r.count(change.New.Value, 1)
	}
}

func (r *result) count(row value.Row, copies int) {
	r.dirty = true
	r.counts[row] += copies
	if r.counts[row] == 0 {
		delete(r.counts, row)
	}
}

// takeNetChanges moves the net changes of a changelog to the rows that are printed next. Deletions come first.
func (r *result) takeNetChanges() {
	if !r.live || len(r.counts) == 0 {
		return
	}
	rows := slices.SortedFunc(maps.Keys(r.counts), r.changeOrder)
	for _, sign := range []int{-1, 1} {
		for _, row := range rows {
			for range sign * r.counts[row] {
				r.rows = append(r.rows, row)
				r.printer.deleted = append(r.printer.deleted, sign < 0)
			}
		}
	}
	clear(r.counts)
}

// printLive prints the waiting rows of r, after the results of earlier statements.
func (c *Console) printLive(r *result) {
	for c.results[0] != r {
		c.printFinal(c.results[0])
		c.results = c.results[1:]
	}
	r.printer.print(c.out, r.rows)
	r.rows, r.printer.deleted = r.rows[:0], r.printer.deleted[:0]
}

// final returns the rows of a complete result. They may be read only once.
func (r *result) final() iter.Seq[value.Row] {
	switch {
	case r.sorted != nil:
		return r.sorted
	case r.stored != nil:
		return func(yield func(value.Row) bool) {
			r.stored.Drain(func(row string) bool { return yield(value.Row(row)) })
		}
	}
	return slices.Values(r.current())
}

// current returns the rows of a result that is held in memory.
func (r *result) current() []value.Row {
	rows := slices.Clip(r.rows)
	for _, row := range slices.Collect(maps.Keys(r.counts)) {
		rows = append(rows, slices.Repeat([]value.Row{row}, max(r.counts[row], 0))...)
	}
	if r.compare != nil && !r.live {
		slices.SortFunc(rows, r.compare)
	}
	return rows
}

func (c *Console) printFinal(r *result) {
	r.takeNetChanges()
	if r.redraws {
		c.out.WriteString(clearScreen)
		r.printer.widths = nil
	}
	switch {
	case r.printer == nil && c.Size != nil:
		c.out.WriteString(Escape(r.text))
	case r.printer == nil:
		c.out.WriteString(r.text)
	case r.printer.fits() && !r.live && !r.redraws:
		r.printer.printFitted(c.out, r.final(), c.FullHint)
	case r.sorted != nil, r.stored != nil:
		r.printer.printAll(c.out, r.final(), c.memory)
	case r.redraws: // as the status line has promised
		r.printer.size = nil
		fallthrough
	default:
		r.printer.print(c.out, r.current())
	}
	if len(c.results) > 1 && c.Format != "json" {
		c.out.WriteByte('\n')
	}
}

const clearScreen = "\x1b[H\x1b[J"

// redraw replaces the screen with as many of the current rows as fit.
func (c *Console) redraw(r *result) {
	width, height := c.Size()
	rows := r.current()
	var screen strings.Builder
	shown := rows[:min(len(rows), max(height-4, 1))]
	r.printer.widths, r.dirty = nil, false
	r.printer.print(&screen, shown)
	c.out.WriteString(clearScreen)
	for line := range strings.Lines(screen.String()) {
		fmt.Fprintln(c.out, shorten(strings.TrimSuffix(line, "\n"), width))
	}
	fmt.Fprintf(c.out, "(%d of %d rows; Ctrl-C stops the query and prints them all)\n", len(shown), len(rows))
}

// HasQuery reports whether the script has a query that ends, or one that does not.
func (c *Console) HasQuery(unbounded bool) bool {
	return slices.ContainsFunc(c.results, func(r *result) bool { return r.isQuery && r.unbounded == unbounded })
}

// Follow prints the rows of an unbounded query ten times a second, until ctx is done.
func (c *Console) Follow(ctx context.Context) {
	for tick := time.Tick(100 * time.Millisecond); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
		c.mu.Lock()
		if i := slices.IndexFunc(c.results, func(r *result) bool { return r.unbounded }); i >= 0 {
			r := c.results[i]
			r.takeNetChanges()
			if r.redraws && r.dirty {
				c.redraw(r)
			} else if len(r.rows) > 0 {
				c.printLive(r)
			}
		}
		c.out.Flush()
		c.mu.Unlock()
	}
}

// Finish prints the remaining results, after the job has succeeded.
func (c *Console) Finish() (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer value.Catch(&err)
	for ; len(c.results) > 0; c.results = c.results[1:] {
		c.printFinal(c.results[0])
	}
	return c.out.Flush()
}
