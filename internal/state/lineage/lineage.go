// Package lineage identifies unnamed transforms by their upstream graph.
//
// State is saved by transform name. Unnamed transforms are numbered, so reordering two of the same kind swaps their
// names. This package records identifying features for each transform (its kind, user-given names, types, sources and
// functions), which package upgrade compares after an upgrade.
//
// Invariant: an unchanged program is never reported as changed. If a feature can vary between builds, as a machine code
// hash can, its absence is never taken as evidence of a change. Line numbers and the numbers of function literals are
// not features, so code can be added anywhere.
package lineage

import (
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/util/typename"
	"github.com/millrace/millrace/model"
)

// A TransformNode is a transform in the lineage graph. Marks holds its identifying features, and Inputs the indexes
// of the transforms that feed it.
type TransformNode struct {
	Marks  []string
	Inputs []int
}

// TransformNodesOf returns the transforms of p in node order. The describe function returns the description of a source's input.
func TransformNodesOf(p *model.Pipeline, describe func(*model.Node) string) []TransformNode {
	steps := make([]TransformNode, len(p.Nodes()))
	index := map[*model.Node]int{}
	for i, n := range p.Nodes() {
		index[n] = i
		s := &steps[i]
		s.Marks = append(s.Marks, "transform "+stripNameNumbers(n.Name))
		if n.Class == model.Source {
			s.Marks = append(s.Marks, "source "+describe(n))
		}
		for _, in := range n.Inputs {
			s.Inputs = append(s.Inputs, index[in.Producer])
			s.Marks = append(s.Marks, "type "+typename.Of(in.Type))
			if len(in.Producer.Outputs) > 1 {
				s.Marks = append(s.Marks, fmt.Sprintf("output %d of %s", in.Port, stripNameNumbers(in.Producer.Name)))
			}
		}
		s.Marks = append(s.Marks, FunctionMarks(n)...)
	}
	return steps
}

// FunctionMarks returns the identifying features of the functions and objects that were passed to n.
func FunctionMarks(n *model.Node) (marks []string) {
	for _, fn := range plan.FunctionsOf(n) {
		marks = append(marks, identifyingFeaturesOf(fn)...)
	}
	return marks
}

// objectFeaturePrefix is the prefix of a feature that is the type of an object, such as a combiner.
const objectFeaturePrefix = "object "

// Objects returns the features that are types of objects.
func Objects(marks []string) []string {
	return slices.DeleteFunc(slices.Clone(marks), func(m string) bool { return !strings.HasPrefix(m, objectFeaturePrefix) })
}

// nameNumberPattern matches the automatic numbers in transform names, as in Count#2/Map.
var nameNumberPattern = regexp.MustCompile(`#[0-9]+([/ ]|$)`)

func stripNameNumbers(name string) string { return nameNumberPattern.ReplaceAllString(name, "$1") }

// funcLiteralPattern matches the numbers of function literals in a function name, as in main.main.func2.1.
var funcLiteralPattern = regexp.MustCompile(`\.(func|gowrap)?[0-9]+\b`)

// codeFeaturePrefix is the prefix of a feature that is a machine code hash, which may differ from build to build.
const codeFeaturePrefix = "code "

// identifyingFeaturesOf returns the identifying features of a function, or of an object with methods.
func identifyingFeaturesOf(fn any) []string {
	v := reflect.ValueOf(fn)
	switch {
	case !v.IsValid():
		return nil
	case v.Kind() != reflect.Func:
		return []string{objectFeaturePrefix + typename.Of(v.Type())}
	case v.IsNil():
		return nil
	}
	f := runtime.FuncForPC(v.Pointer())
	if f == nil {
		return nil
	}
	name := funcLiteralPattern.ReplaceAllString(f.Name(), "")
	if name == f.Name() {
		return []string{"function " + name}
	}
	features := []string{"function literal in " + name}
	if code := machineCodeHash(f.Entry()); code != "" {
		features = append(features, codeFeaturePrefix+code)
	}
	return features
}

// A Signature is the set of identifying features of a transform and of all transforms upstream of it.
type Signature map[string]bool

// Equal reports whether two signatures have the same features.
func (m Signature) Equal(other Signature) bool { return maps.Equal(m, other) }

// UpstreamSignature returns the identifying features of transform i and of all transforms upstream of it.
func UpstreamSignature(steps []TransformNode, i int) Signature {
	all, seen := Signature{}, map[int]bool{}
	var visit func(int)
	visit = func(i int) {
		if i < 0 || i >= len(steps) || seen[i] {
			return
		}
		seen[i] = true
		for _, m := range steps[i].Marks {
			all[m] = true
		}
		for _, in := range steps[i].Inputs {
			visit(in)
		}
	}
	visit(i)
	return all
}

// DownstreamSignature returns the identifying features of all transforms downstream of transform i. The transforms must
// be in construction order.
func DownstreamSignature(steps []TransformNode, i int) Signature {
	all, reached := Signature{}, map[int]bool{i: true}
	for next := i + 1; next < len(steps); next++ {
		if reached[next] = slices.ContainsFunc(steps[next].Inputs, func(in int) bool { return reached[in] }); reached[next] {
			for _, m := range steps[next].Marks {
				all[m] = true
			}
		}
	}
	return all
}

// MatchesOtherTransform reports whether a transform appears to have swapped names with another. The arguments are the
// signatures of the current transform (now), of the checkpointed transform with the same name (previous), and of
// another checkpointed transform (other). The result is true if the two checkpointed transforms differ in some
// features, and the current transform agrees with the second one on all of those features.
func MatchesOtherTransform(now, previous, other Signature) bool {
	found := false
	for m := range other {
		switch {
		case previous[m]:
		case now[m]:
			found = true
		case !strings.HasPrefix(m, codeFeaturePrefix):
			return false
		}
	}
	for m := range previous {
		if now[m] && !other[m] {
			return false
		}
	}
	return found
}
