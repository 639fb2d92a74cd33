package expr

import (
	"testing"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
)

// nestedNullif returns an expression that is NULL if x is one of n numbers, and otherwise x.
func nestedNullif(x *Column, first, n int64) *Expr {
	e := Of(x)
	for i := range n {
		e = new(Checker).Call(syntax.Pos{}, "nullif", []*Expr{e, Int(first + i)})
	}
	return e
}

func TestARepeatedOperandIsNotComputedExponentiallyOften(t *testing.T) {
	const depth, columns = 14, 100
	x := &Column{Name: "x", Type: value.BigInt.Type()}
	reads := 0
	read := func(p unsafe.Pointer) value.Value {
		reads++
		return value.Value{N: *(*int64)(p)}
	}
	var exprs []*Expr
	for i := range int64(columns) {
		exprs = append(exprs, nestedNullif(x, i, depth))
	}

	alone := exprs[0].Compile(func(*Expr) Eval { return read })
	batch := NewBatch(exprs, func(*Expr) (*Expr, Eval) { return nil, read })
	for _, n := range []int64{-1, 0, 13, 14, 99, 500} {
		check := func(first int64, eval Eval, p unsafe.Pointer) {
			reads = 0
			got := eval(p)
			if isNull := first <= n && n < first+depth; got.Null != isNull || !isNull && got.N != n || reads > depth {
				t.Errorf("without the numbers from %d on, %d becomes %+v after %d reads", first, n, got, reads)
			}
		}
		check(0, alone, unsafe.Pointer(&n))

		p := batch.Enter(unsafe.Pointer(&n))
		for i, eval := range batch.Evals {
			check(int64(i), eval, p)
		}
		batch.Leave(p)
	}
}
