package expr

import (
	"fmt"
	"sync"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/value"
)

// A Batch is a list of expressions that are evaluated on the same element. An expensive operation that occurs in it
// several times is computed at most once, when it is first needed, so a CASE still guards its branches.
type Batch struct {
	// Evals has the function of each expression. Its argument is the result of [Batch.Enter].
	Evals  []Eval
	frames *sync.Pool // nil if no operation is shared
}

// A frame has the shared results for one element.
type frame struct {
	element unsafe.Pointer
	// generation counts the elements. A result is valid only in its own generation, so none needs to be cleared.
	generation uint64
	results    []sharedResult
}

type sharedResult struct {
	value      value.Value
	generation uint64
}

// Enter starts the evaluation of an element. The caller passes the result to Evals, and then to Leave.
func (b *Batch) Enter(element unsafe.Pointer) unsafe.Pointer {
	if b.frames == nil {
		return element
	}
	return b.newFrame(element)
}

func (b *Batch) newFrame(element unsafe.Pointer) unsafe.Pointer {
	f := b.frames.Get().(*frame)
	f.element = element
	f.generation++
	return unsafe.Pointer(f)
}

// Leave ends the evaluation of an element.
func (b *Batch) Leave(p unsafe.Pointer) {
	if b.frames != nil {
		b.frames.Put((*frame)(p))
	}
}

// A step is a distinct subexpression of a batch.
type step struct {
	*Expr
	args []*step
	uses int
	// cheap is set if computing the step again is faster than storing its result.
	cheap bool
	// work is the number of operations that computing a cheap step again takes.
	work    int
	eval    Eval
	inFrame bool // eval takes a frame, not an element
}

// maxRepeatedWork limits the work of a cheap step. Without it, each level of nullif(nullif(x, 1), 2) would double the
// work, because nullif uses its operand twice.
const maxRepeatedWork = 8

// NewBatch compiles expressions. For a reference to a column, the function returns either the expression that defines
// the column, or the function that reads it.
func NewBatch(exprs []*Expr, column func(ref *Expr) (*Expr, Eval)) *Batch {
	var steps []*step // operands first
	byExpr, byText := map[*Expr]*step{}, map[string]*step{}
	var stepOf func(e *Expr) *step
	stepOf = func(e *Expr) *step {
		if s := byExpr[e]; s != nil {
			return s
		}
		s := &step{Expr: e, cheap: e.isCheap()}
		if e.Column != nil {
			var definition *Expr
			if definition, s.eval = column(e); definition != nil {
				return stepOf(definition)
			}
		}
		text := fmt.Appendf(nil, "%q %p %#v %q", e.Op, e.Column, e.Value, e.Type)
		for _, a := range e.Args {
			s.args = append(s.args, stepOf(a))
			text = fmt.Appendf(text, " %p", s.args[len(s.args)-1])
		}
		if byText[string(text)] == nil {
			s.limitRepeatedWork()
			byText[string(text)], steps = s, append(steps, s)
		}
		byExpr[e] = byText[string(text)]
		return byExpr[e]
	}
	for _, e := range exprs {
		stepOf(e).uses++
	}
	for i := len(steps) - 1; i >= 0; i-- {
		s := steps[i]
		for _, a := range s.args {
			if a.uses++; s.cheap && s.uses > 1 {
				a.uses++
			}
		}
	}
	b, shared := new(Batch), 0
	for _, s := range steps {
		if s.build(); s.uses > 1 && !s.cheap {
			s.share(shared)
			shared++
		}
	}
	if shared > 0 {
		b.frames = &sync.Pool{New: func() any { return &frame{results: make([]sharedResult, shared)} }}
	}
	for _, e := range exprs {
		b.Evals = append(b.Evals, stepOf(e).evalOn(shared > 0))
	}
	return b
}

// compileShared is like [Expr.Compile], but computes a repeated operand only once.
func (e *Expr) compileShared(column func(ref *Expr) Eval) Eval {
	b := NewBatch([]*Expr{e}, func(ref *Expr) (*Expr, Eval) { return nil, column(ref) })
	eval := b.Evals[0]
	if b.frames == nil {
		return eval
	}
	return func(element unsafe.Pointer) value.Value {
		p := b.Enter(element)
		v := eval(p)
		b.Leave(p)
		return v
	}
}

// isCheap reports whether e is a constant, a plain column or an operator on machine words.
func (e *Expr) isCheap() bool {
	if e.Op == "" {
		return e.IsConst() || !e.Type.Kind.IsJSON() // reading a Go struct or slice encodes it
	}
	for _, a := range e.Args {
		if !a.Type.Kind.IsWord() {
			return false
		}
	}
	return e.Type.Kind.IsWord() && (e.Op[0] < 'a' && e.Op[0] != '_' || e.Op == "and" || e.Op == "or" || e.Op == "not" || e.Op == "case")
}

// limitRepeatedWork sets s.work, and clears s.cheap if that work is too much.
func (s *step) limitRepeatedWork() {
	if s.Op == "" {
		return
	}
	s.work = 1
	for _, a := range s.args {
		if a.cheap {
			s.work += a.work
		}
	}
	s.cheap = s.cheap && s.work <= maxRepeatedWork
}

func (s *step) build() {
	if s.Op == "" {
		if s.Column == nil {
			s.eval = s.Compile(nil)
		}
		return
	}
	for _, a := range s.args {
		s.inFrame = s.inFrame || a.inFrame
	}
	args := make([]Eval, len(s.args))
	for i, a := range s.args {
		args[i] = a.evalOn(s.inFrame)
	}
	s.eval = s.compile(s.Expr, args)
}

// evalOn returns the function of s for a frame or for an element.
func (s *step) evalOn(aFrame bool) Eval {
	eval := s.eval
	if !aFrame || s.inFrame || s.IsConst() {
		return eval
	}
	return func(p unsafe.Pointer) value.Value { return eval((*frame)(p).element) }
}

// share stores the result of s in the given slot of the frame.
func (s *step) share(slot int) {
	eval := s.evalOn(true)
	s.inFrame, s.eval = true, func(p unsafe.Pointer) value.Value {
		f := (*frame)(p)
		result := &f.results[slot]
		if result.generation != f.generation {
			result.value = eval(p)
			result.generation = f.generation
		}
		return result.value
	}
}
