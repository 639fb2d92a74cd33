package columnar

import (
	"fmt"
	"maps"
	"slices"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/sql/vector"
)

// This file evaluates expressions on the selected rows of a batch. A few operations have kernels (kernels.go). All others
// call their closure of package expr for each row, and so does a kernel that meets an overflow. Kernels thus never fail,
// and each error has one source.

// A scope has the expressions that one task evaluates on the same rows. It computes each distinct one only once.
type scope struct {
	columns Columns
	budget  *budget
	// numbers gives equal expressions the same number, by which nodes has their node.
	numbers    map[*expr.Expr]int
	signatures map[string]int
	nodes      map[int]*node

	batch *vector.Batch
	rows  []int32
	// generation counts the calls of begin.
	generation int
}

func newScope(columns Columns, b *budget) *scope {
	return &scope{columns: columns, budget: b, numbers: map[*expr.Expr]int{}, signatures: map[string]int{}, nodes: map[int]*node{}}
}

// begin selects the rows for the next results. They must be in ascending order, and there must be at least one.
func (s *scope) begin(b *vector.Batch, rows []int32) {
	s.batch = b
	s.rows = rows
	s.generation++
}

// A node computes an expression.
type node struct {
	scope   *scope
	compute func() *vector.Vector
	// result is valid while generation is that of the scope.
	result     *vector.Vector
	generation int
}

// vector returns the value of each selected row.
func (n *node) vector() *vector.Vector {
	if n.generation != n.scope.generation {
		n.result = n.compute()
		n.generation = n.scope.generation
	}
	return n.result
}

// resolve replaces a computed column by its definition.
func (s *scope) resolve(e *expr.Expr) *expr.Expr {
	for e.Column != nil && s.columns[e.Column].Definition != nil {
		e = s.columns[e.Column].Definition
	}
	return e
}

func (s *scope) numberOf(e *expr.Expr) int {
	e = s.resolve(e)
	if number, ok := s.numbers[e]; ok {
		return number
	}
	signature := fmt.Appendf(nil, "%q %p %#v %q", e.Op, e.Column, e.Value, e.Type)
	for _, a := range e.Args {
		signature = fmt.Append(signature, " ", s.numberOf(a))
	}
	number, ok := s.signatures[string(signature)]
	if !ok {
		number = len(s.signatures)
		s.signatures[string(signature)] = number
	}
	s.numbers[e] = number
	return number
}

func (s *scope) nodeOf(e *expr.Expr) *node {
	number := s.numberOf(e)
	if s.nodes[number] == nil {
		s.nodes[number] = &node{scope: s, compute: s.compile(s.resolve(e))}
		s.budget.usedNodes++
	}
	return s.nodes[number]
}

func (s *scope) compile(e *expr.Expr) func() *vector.Vector {
	switch {
	case e.IsConst():
		return s.constant(e)
	case e.Column != nil:
		return s.column(e)
	case !s.canAfford(e):
		return s.rowByRow(e, 0)
	case e.Op == "and" || e.Op == "or":
		return s.logic(e)
	case e.Op == "case":
		return s.choice(e)
	case keepsRepresentation(e):
		return s.nodeOf(e.Args[0]).vector
	}

	k := kernelOf(e)
	if k == nil { // every operation evaluates its first operand, but may skip the others
		return s.rowByRow(e, min(len(e.Args), 1))
	}
	left := s.nodeOf(e.Args[0])
	right := s.nodeOf(e.Args[1])
	otherwise := s.rowByRow(e, 2)
	out := new(vector.Builder)
	return func() *vector.Vector {
		a := left.vector()
		b := right.vector()
		if a.Values != nil || b.Values != nil || !k(out, a, b) {
			return otherwise()
		}
		out.AddNulls(a)
		out.AddNulls(b)
		return &out.Vector
	}
}

// hasKernels reports whether compile needs no closure of package expr for e, unless a kernel meets an overflow.
func (s *scope) hasKernels(e *expr.Expr, known map[*expr.Expr]bool) bool {
	e = s.resolve(e)
	if e.IsConst() || e.Column != nil || known[e] {
		return true
	}
	if !worksOnVectors(e) {
		return false
	}
	known[e] = !slices.ContainsFunc(e.Args, func(a *expr.Expr) bool { return !s.hasKernels(a, known) })
	return known[e]
}

// worksOnVectors reports whether the operation of e can take all its operands as vectors.
func worksOnVectors(e *expr.Expr) bool {
	isControl := e.Op == "and" || e.Op == "or" || e.Op == "case"
	return isControl || keepsRepresentation(e) || kernelOf(e) != nil
}

func (s *scope) constant(e *expr.Expr) func() *vector.Vector {
	var copies vector.Builder
	out := new(vector.Vector)
	return func() *vector.Vector {
		*out = copies.Repeat(e.Type.Kind, len(s.rows), e.Value)
		return out
	}
}

func (s *scope) column(e *expr.Expr) func() *vector.Vector {
	c := s.columns[e.Column]
	out := new(vector.Builder)
	if c.LoadWords != nil {
		return func() *vector.Vector {
			c.LoadWords(out.StartWords(len(s.rows), 0), s.batch, s.rows)
			return &out.Vector
		}
	}
	if !c.IsVector {
		cursor := new(vector.Cursor)
		return func() *vector.Vector {
			cursor.Batch = s.batch
			return out.Fill(e.Type.Kind, len(s.rows), func(i int) value.Value {
				cursor.Row = int(s.rows[i])
				return c.Eval(unsafe.Pointer(cursor))
			})
		}
	}
	return func() *vector.Vector {
		all := &s.batch.Columns[c.Index]
		if len(s.rows) == s.batch.Len {
			return all
		}
		return out.Gather(all, s.rows)
	}
}

// rowByRow calls the closure of an operation for each row. The given number of its first operands are computed as vectors.
func (s *scope) rowByRow(e *expr.Expr, eager int) func() *vector.Vector {
	var operands []*node
	current := new(int) // the index in s.rows
	precomputed := map[*expr.Expr]*expr.Expr{}
	columns := Columns{}
	for _, a := range e.Args[:eager] {
		if a.IsConst() { // an operation may prepare a constant, such as a pattern
			continue
		}
		n := s.nodeOf(a)
		operands = append(operands, n)
		c := &expr.Column{Type: a.Type}
		columns[c] = Column{Eval: func(unsafe.Pointer) value.Value { return n.result.At(*current) }}
		precomputed[a] = expr.Of(c)
	}
	if slices.ContainsFunc(e.Args[eager:], func(a *expr.Expr) bool { return !a.IsConst() }) {
		maps.Copy(columns, s.columns)
	}
	compiled := columns.compile(e.Replace(func(x *expr.Expr) *expr.Expr { return precomputed[x] }))
	eval := compiled.Evals[0]

	out := new(vector.Builder)
	cursor := new(vector.Cursor)
	return func() *vector.Vector {
		for _, n := range operands {
			n.vector()
		}
		cursor.Batch = s.batch
		return out.Fill(e.Type.Kind, len(s.rows), func(i int) value.Value {
			*current = i
			cursor.Row = int(s.rows[i])
			p := compiled.Enter(unsafe.Pointer(cursor))
			v := eval(p)
			compiled.Leave(p)
			return v
		})
	}
}

// A subset is some of the selected rows of a scope, with their indexes among those.
type subset struct{ rows, indexes []int32 }

func (u *subset) selectAll(s *scope) {
	u.rows = append(u.rows[:0], s.rows...)
	u.indexes = append(u.indexes[:0], allRows()[:len(s.rows)]...)
}

func (u *subset) truncate(n int) {
	u.rows = u.rows[:n]
	u.indexes = u.indexes[:n]
}

// moveTo copies the i'th row of u to a position in another subset, which may be u.
func (u *subset) moveTo(other *subset, position, i int) {
	other.rows[position] = u.rows[i]
	other.indexes[position] = u.indexes[i]
}

// operandsOf returns a node for each operand of an operation that evaluates them on different rows.
func (s *scope) operandsOf(e *expr.Expr) (nodes []*node) {
	for _, a := range e.Args {
		nodes = append(nodes, newScope(s.columns, s.budget).nodeOf(a))
	}
	return nodes
}

// on computes a node that has a scope of its own.
func (n *node) on(b *vector.Batch, rows []int32) *vector.Vector {
	n.scope.begin(b, rows)
	return n.vector()
}

// logic evaluates each operand of AND or OR on the rows that the earlier ones have not decided.
func (s *scope) logic(e *expr.Expr) func() *vector.Vector {
	operands := s.operandsOf(e)
	deciding := value.OfBool(e.Op == "or").N
	out := new(vector.Builder)
	var open subset
	return func() *vector.Vector {
		results := out.StartWords(len(s.rows), 0)
		for i := range results {
			results[i] = 1 - deciding
		}
		open.selectAll(s)

		for _, operand := range operands {
			if len(open.rows) == 0 {
				break
			}
			values := operand.on(s.batch, open.rows)
			remaining := 0
			for i, index := range open.indexes {
				v := values.At(i)
				if v.Null {
					out.SetNull(int(index))
				}
				if v.Null || v.N != deciding {
					open.moveTo(&open, remaining, i)
					remaining++
					continue
				}
				results[index] = deciding
				if out.Nulls != nil {
					out.Nulls[index] = false
				}
			}
			open.truncate(remaining)
		}
		return &out.Vector
	}
}

// choice evaluates each result of a CASE on the rows that select it.
func (s *scope) choice(e *expr.Expr) func() *vector.Vector {
	operands := s.operandsOf(e)
	last := len(operands) - 1
	out := new(vector.Builder)
	var results []value.Value
	var open, chosen subset

	assign := func(result *node, to *subset) {
		if len(to.rows) == 0 {
			return
		}
		values := result.on(s.batch, to.rows)
		for i, index := range to.indexes {
			results[index] = values.At(i)
		}
	}
	return func() *vector.Vector {
		results = vector.Resize(results, len(s.rows))
		open.selectAll(s)
		for when := 0; when < last && len(open.rows) > 0; when += 2 {
			open.divide(operands[when].on(s.batch, open.rows), &chosen)
			assign(operands[when+1], &chosen)
		}
		assign(operands[last], &open)
		return out.Fill(e.Type.Kind, len(results), func(i int) value.Value { return results[i] })
	}
}

// divide moves the rows whose condition is true from u to chosen, whose earlier rows it replaces.
func (u *subset) divide(condition *vector.Vector, chosen *subset) {
	chosen.rows = vector.Resize(chosen.rows, len(u.rows))
	chosen.indexes = vector.Resize(chosen.indexes, len(u.rows))
	moved := 0
	for i := range u.rows {
		if condition.At(i).IsTrue() {
			u.moveTo(chosen, moved, i)
			moved++
		} else {
			u.moveTo(u, i-moved, i)
		}
	}
	chosen.truncate(moved)
	u.truncate(len(u.rows) - moved)
}
