package upgrade

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// This file describes the transforms of SQL statements, in the pipeline and in a checkpoint, for sqlmatch.go.

func isSQL(n *Node) bool { return n.Query != nil }

// isInScript reports whether n is part of a script, whose author cannot use the options of Go.
func isInScript(n *Node) bool { return isSQL(n) && n.Query.InScript }

// isScoped reports whether n has state, and a name that depends on its statement.
func isScoped(n *Node) bool {
	o := n.Query
	return o != nil && o.Scope != "" && !n.IsStateless
}

// origins returns the nearest sources and consumers upstream of n.
func (j *Job) origins(n *Node) (all []*Collection) {
	for _, in := range j.Inputs {
		if in.Node == n {
			all = append(all, in.Origins...)
		}
	}
	return all
}

// consumers returns the nearest consumers downstream of n.
func (j *Job) consumers(n *Node) (all []*Node) {
	for _, in := range j.Inputs {
		if slices.ContainsFunc(in.Origins, func(c *Collection) bool { return c.Producer == n }) {
			all = append(all, in.Node)
		}
	}
	return all
}

// isConstant reports whether all input of a scoped transform is in the script, as that of VALUES is.
func isConstant(n *Node) bool {
	return isScoped(n) && n.Query.Constant
}

// isRebuildable reports whether the state of n depends only on the current rows of its inputs.
func (j *Job) isRebuildable(n *Node) bool {
	return n.Class == model.Exchange && !slices.ContainsFunc(j.Inputs, func(in *Input) bool { return in.Node == n && in.Mirror })
}

// IsRecomputable reports whether n combines VALUES with stored tables, or is part of VALUES that only such transforms
// use. Such state cannot be rebuilt, because VALUES is not a table. It can be replaced, because a new source emits the
// rows again.
func (j *Job) IsRecomputable(n *Node) bool {
	if !isScoped(n) || !j.RetainsRows {
		return false
	}
	if isConstant(n) {
		return !slices.ContainsFunc(j.consumers(n), func(c *Node) bool { return !j.IsRecomputable(c) })
	}
	others := slices.DeleteFunc(j.origins(n), isTable)
	return len(others) > 0 && !slices.ContainsFunc(others, func(c *Collection) bool { return !isConstant(c.Producer) })
}

// sourcesByInput returns, for each input of a transform, the names of the sources upstream that are outside the scope.
func sourcesByInput(all []Transform, t Transform, scope string) (names [][]string) {
	for _, input := range t.From {
		var sources []string
		seen := map[int]bool{}
		var visit func(i int)
		visit = func(i int) {
			if i < 0 || i >= len(all) || seen[i] {
				return
			}
			seen[i] = true
			if len(all[i].From) == 0 && !strings.HasPrefix(all[i].Name, scope+"/") {
				sources = append(sources, all[i].Name)
			}
			for _, up := range all[i].From {
				visit(up)
			}
		}
		visit(input)
		names = append(names, SortedSet(sources))
	}
	return names
}

func sourcesKey(all []Transform, t Transform, scope string) string {
	return fmt.Sprintf("%q", sourcesByInput(all, t, scope))
}

// serialNumberPattern matches the serial number that SQL adds to a repeated name.
var serialNumberPattern = regexp.MustCompile(`^( [0-9]{1,9})?$`)

// hasRoleOf reports whether a name is that of an operator, apart from the serial number.
func hasRoleOf(name string, o *plan.Operator) bool {
	rest, hasBase := strings.CutPrefix(name, o.Scope+"/"+o.Base)
	number, hasPart := strings.CutSuffix(rest, o.Part)
	return hasBase && hasPart && serialNumberPattern.MatchString(number)
}

func sortedKeys[V any](m map[string]V) (keys []string) {
	for key := range m {
		keys = append(keys, key)
	}
	return SortedSet(keys)
}

// dependsOnlyOnSQL reports whether a script alone determines the results of n, so that a new executable is not an edit.
func dependsOnlyOnSQL(n *Node) bool {
	return !slices.ContainsFunc(upstreamNodes(n), func(up *Node) bool { return !up.IsOnlySQL && up.SinkOfStage == "" })
}
