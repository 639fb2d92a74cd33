package columnar

import "github.com/millrace/millrace/internal/sql/expr"

// This file limits the memory of the vectors that hold intermediate results.
//
// Each operand of AND, OR and CASE is computed on its own rows, and thus has its own nodes. Constructs such as nullif,
// BETWEEN and CASE x WHEN repeat an operand, so each level of nesting multiplies the nodes. An expression that exceeds the
// limit is computed row by row, which needs one vector and computes a repeated operand once.

// maxNodes is the number of nodes from which only results get a vector. A node takes 16 to 100 kB.
const maxNodes = 512

// A budget counts the nodes of all scopes of a filter, or of a list of results.
type budget struct {
	usedNodes int
	needs     map[*expr.Expr]int // the results of nodesFor
}

func newBudget() *budget { return &budget{needs: map[*expr.Expr]int{}} }

// canAfford reports whether the operands of e may have nodes.
func (s *scope) canAfford(e *expr.Expr) bool { return s.budget.usedNodes+s.nodesFor(e) <= maxNodes }

// nodesFor returns an upper bound of the nodes that e needs, or any number above maxNodes.
func (s *scope) nodesFor(e *expr.Expr) int {
	e = s.resolve(e)
	if n, ok := s.budget.needs[e]; ok {
		return n
	}
	operands := e.Args
	if len(operands) > 1 && !worksOnVectors(e) {
		operands = operands[:1]
	}
	n := 1
	for _, a := range operands {
		n = min(n+s.nodesFor(a), maxNodes+1)
	}
	s.budget.needs[e] = n
	return n
}
