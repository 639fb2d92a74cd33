package pagedjoin

import (
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/state/joinpage"
	"github.com/millrace/millrace/model"
)

// A Result has the left and the right row. That of a semi or anti join has the key and the left row.
type Result = model.KV[value.Row, value.Row]

// A Spec describes a join.
type Spec struct {
	Kind logical.JoinKind
	// Match is nil if all rows of a key match. It must not fail, and must give the same answers in every release.
	Match func(key, left, right value.Row) bool
	// Absent has the row that stands for each side in the result of an unmatched row.
	Absent [2]value.Row
}

// Install replaces the operator of n, which is a join of package transforms with the windowing of a table.
func Install(n *model.Node, s Spec) {
	engine.ExchangeOf(n).NewReceiver = func(op *engine.Op, outs [][]any) engine.Receiver {
		return newOperator(op, &s, engine.Tee[Result](outs[0]))
	}
}

func (s *Spec) emitsPairs() bool { return s.Kind.HasRightColumns() }

// emitsAlone reports whether a row has a result without a partner.
func (s *Spec) emitsAlone(side int, isMatched bool) bool {
	switch s.Kind {
	case logical.InnerJoin:
		return false
	case logical.FullJoin:
		return !isMatched
	case logical.SemiJoin:
		return side == 0 && isMatched
	}
	return side == 0 && !isMatched
}

func (s *Spec) mayBeAlone(side int) bool {
	return s.emitsAlone(side, true) || s.emitsAlone(side, false)
}

// countsMatches reports whether the rows of a side record the number of their partners.
func (s *Spec) countsMatches(side int) bool { return s.Match != nil && s.mayBeAlone(side) }

// isAlone reports whether a stored row has a result without a partner.
func (s *Spec) isAlone(side int, row *joinpage.Row, hasOtherSide bool) bool {
	if s.Match == nil {
		return s.emitsAlone(side, hasOtherSide)
	}
	return s.emitsAlone(side, row.Matches > 0)
}

// pair returns the pair of a row of the given side and a row of the other, and whether they match.
func (s *Spec) pair(key string, side int, row, partner *joinpage.Row) (pair Result, matches bool) {
	if side == 1 {
		row, partner = partner, row
	}
	pair = Result{Key: value.Row(row.Value), Value: value.Row(partner.Value)}
	return pair, s.Match == nil || s.Match(value.Row(key), pair.Key, pair.Value)
}

// alone returns the result of a row without a partner.
func (s *Spec) alone(key string, side int, row *joinpage.Row) Result {
	switch {
	case !s.emitsPairs():
		return Result{Key: value.Row(key), Value: value.Row(row.Value)}
	case side == 0:
		return Result{Key: value.Row(row.Value), Value: s.Absent[1]}
	}
	return Result{Key: s.Absent[0], Value: value.Row(row.Value)}
}

// paneOfPair returns the pane in which a pair was emitted.
func paneOfPair(a, b *joinpage.Row) joinpage.Pane {
	if a.Pane.Number > b.Pane.Number {
		return a.Pane
	}
	return b.Pane
}
