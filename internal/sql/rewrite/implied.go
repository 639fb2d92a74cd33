package rewrite

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/util/lists"
)

// This file has the rules that add conditions which others imply. Plan version 1 lacks them.

// DeriveFiltersFromOr gives each table of an inner join the condition that an OR implies for it. Conditions that all
// branches share are extracted separately.
//
//	join on (a.x = 1 and b.x = 2) or (a.x = 3 and b.x = 4)        join on (a.x = 1 and b.x = 2) or (a.x = 3 and b.x = 4)
//	  scan a                                                        filter a.x = 1 or a.x = 3
//	  scan b                                                =>        scan a
//	                                                                filter b.x = 2 or b.x = 4
//	                                                                  scan b
//
// It is valid because the OR is true only if one branch is, and then each part of that branch is true. It is not valid
// if some branch has no condition on the table, nor for a condition that can fail.
const DeriveFiltersFromOr Rule = "DeriveFiltersFromOr"

func (r *Rewriter) filtersFromOr(tables []*logical.Node, c *expr.Expr) (filters []*expr.Expr) {
	if c.Op != "or" || slices.ContainsFunc(tables, func(t *logical.Node) bool { return t.Covers(c) }) {
		return nil
	}
	for _, t := range tables {
		branches := lists.Map(c.Operands("or"), func(branch *expr.Expr) []*expr.Expr {
			return slices.DeleteFunc(branch.Conjuncts(), func(e *expr.Expr) bool { return !e.Uses(t.Has) || !t.Covers(e) || !r.canEnter(t, e) })
		})
		common, _ := lists.Partition(branches[0], func(e *expr.Expr) bool {
			return !slices.ContainsFunc(branches, func(branch []*expr.Expr) bool { return !slices.ContainsFunc(branch, e.Equal) })
		})
		filters = append(filters, common...)

		// A branch without further conditions is the constant true.
		rest := lists.Map(branches, func(branch []*expr.Expr) *expr.Expr {
			own := slices.DeleteFunc(branch, func(e *expr.Expr) bool { return slices.ContainsFunc(common, e.Equal) })
			return expr.Logic("and", own...)
		})
		if !slices.ContainsFunc(rest, (*expr.Expr).IsConst) {
			filters = append(filters, expr.Logic("or", rest...))
		}
	}
	return filters
}

// TransferPredicates copies a condition on one column to the columns that a join makes equal to it.
//
//	join on a.k = b.k          join on a.k = b.k
//	  filter a.k < 5             filter a.k < 5
//	    scan a            =>       scan a
//	  scan b                     filter b.k < 5
//	                               scan b
//
// It is valid because a row that fails the copy could match only rows that fail the original. In a left, semi or anti
// join, it is valid only from the left to the right, because left rows do not need a match. It is not valid for a
// condition that can fail, nor for types whose equal values can differ, such as 1.0 and 1.00.
const TransferPredicates Rule = "TransferPredicates"

// transferred returns the copies of the conditions that can enter one of the tables.
func (r *Rewriter) transferred(tables []*logical.Node, equalities, conditions []*expr.Expr) (copies []*expr.Expr) {
	classes := classesOf(equalities)
	for _, c := range conditions {
		if len(logical.UsedBy(c)) != 1 {
			continue
		}
		isOperand := func(e *expr.Expr) bool { return c.Uses(func(used *expr.Column) bool { return used == e.Column }) }
		i := slices.IndexFunc(classes, func(class []*expr.Expr) bool { return slices.ContainsFunc(class, isOperand) })
		if i < 0 {
			continue
		}
		for _, member := range classes[i] {
			if member.Column == nil || isOperand(member) {
				continue
			}
			copied := c.Replace(func(e *expr.Expr) *expr.Expr {
				if e.Column == nil {
					return nil
				}
				return member
			})
			accepts := func(t *logical.Node) bool { return t.Covers(copied) && r.canEnter(t, copied) }
			if slices.ContainsFunc(tables, accepts) {
				copies = append(copies, copied)
			}
		}
	}
	return copies
}

// classesOf returns the classes of expressions that the conditions make identical, and that cannot fail.
func classesOf(conditions []*expr.Expr) [][]*expr.Expr {
	equalities, _ := lists.Partition(conditions, func(c *expr.Expr) bool {
		return makesIdentical(c) && !mayFail(c) && !slices.ContainsFunc(c.Args, (*expr.Expr).IsConst)
	})
	return logical.EqualityClasses(equalities)
}

// makesIdentical reports whether c is an equality that holds only for values which no condition can tell apart.
func makesIdentical(c *expr.Expr) bool {
	if c.Op != "=" {
		return false
	}
	left := c.Args[0].Type
	right := c.Args[1].Type
	return left.Kind.IsInteger() && right.Kind.IsInteger() || left.Kind.IsNormal() && left.Equal(right)
}

// withImplied returns the conditions of an inner join, followed by those that they imply for single tables.
func (r *Rewriter) withImplied(tables []*logical.Node, conditions []*expr.Expr) []*expr.Expr {
	if r.isEnabledIfTransient(DeriveFiltersFromOr) {
		for _, c := range conditions {
			conditions = appendNew(conditions, r.filtersFromOr(tables, c))
		}
	}
	if r.isEnabledIfTransient(TransferPredicates) {
		conditions = appendNew(conditions, r.transferred(tables, conditions, conditions))
	}
	return conditions
}

// appendNew appends the conditions that a list lacks.
func appendNew(conditions, more []*expr.Expr) []*expr.Expr {
	for _, c := range more {
		if !slices.ContainsFunc(conditions, c.Equal) {
			conditions = append(conditions, c)
		}
	}
	return conditions
}
