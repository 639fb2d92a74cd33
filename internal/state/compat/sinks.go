package compat

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/lineage"
	"github.com/millrace/millrace/model"
)

// Inserting an unnamed sink renumbers the sinks after it. This file identifies such sinks by their destinations instead,
// and each ForEach or Print by its input and function.

// A sinkMatcher reports whether a saved transform is the sink that has the given input.
type sinkMatcher func(saved checkpoint.Transform, in *Input) bool

// matchUnnamedSinks updates the current names of the saved sinks and their helpers. A sink that matches no saved sink
// keeps the one with its name, unless another sink matches that one, or the two have different names of their own.
func matchUnnamedSinks(now map[string]string, from *checkpoint.Manifest, p *model.Pipeline, inputs []*Input) {
	renamed := renamedManifest{Manifest: new(checkpoint.Manifest)}
	*renamed.Manifest = *from
	renamed.replaceNames(now)
	hasDestination := func(saved checkpoint.Transform, in *Input) bool {
		return saved.Description != "" && saved.Description == engine.Describe(in.Node)
	}
	hasInput := func(saved checkpoint.Transform, in *Input) bool {
		origins, _ := savedPathOf(renamed.Manifest, saved, in)
		return !isSink(in.Node) && slices.Equal(origins, in.originNames())
	}
	hasFunction := func(saved checkpoint.Transform, in *Input) bool {
		return hasInput(saved, in) && !slices.ContainsFunc(lineage.FunctionMarks(in.Node), func(m string) bool { return !slices.Contains(saved.Marks, m) })
	}
	unnamed := slices.DeleteFunc(slices.Clone(inputs), func(in *Input) bool {
		return in.Node.Class != model.Fused || len(in.Node.Outputs) > 0 || generatedBase(p, in.Node.Name) == "" ||
			slices.ContainsFunc(p.Renamings(), func(r model.Renaming) bool { return r.Name == in.Node.Name })
	})
	moved := map[string]string{} // current name by saved name
	for _, matches := range []sinkMatcher{hasDestination, hasFunction, hasInput} {
		for _, inPlace := range []bool{true, false} { // of several equal sinks, each keeps its name
			unnamed = slices.DeleteFunc(unnamed, func(in *Input) bool {
				i := slices.IndexFunc(renamed.Transforms, func(t checkpoint.Transform) bool {
					number, isNumbered := strings.CutPrefix(t.Name, generatedBase(p, in.Node.Name))
					return (t.Name == in.Node.Name) == inPlace && moved[t.Name] == "" && isNumbered && numberSuffixPattern.MatchString(number) &&
						t.Kind == in.Node.Kind && matches(t, in)
				})
				if i >= 0 {
					moved[renamed.Transforms[i].Name] = in.Node.Name
				}
				return i >= 0
			})
		}
	}
	for _, t := range renamed.Transforms {
		for _, name := range moved {
			if name == t.Name && moved[name] == "" {
				moved[name] = name + lineage.DisplacedSuffix
			}
		}
	}
	for _, in := range unnamed {
		if saved := findTransform(renamed.Transforms, in.Node.Name); saved != nil && moved[saved.Name] == "" && isOtherDestination(*saved, in.Node) {
			moved[saved.Name] = saved.Name + lineage.DisplacedSuffix
		}
	}
	for saved, name := range now {
		sink, helper, isHelper := strings.Cut(name, helperSuffix)
		if to, ok := moved[sink]; ok && isHelper {
			now[saved] = to + helperSuffix + helper
		} else if ok {
			now[saved] = to
		}
	}
}

// helperSuffix follows the name of a sink in the names of the transforms that prepare its input.
const helperSuffix = " by key/"

// generatedBase returns a generated name without its number, or "" if the user chose the name.
func generatedBase(p *model.Pipeline, name string) string {
	if i := slices.IndexFunc(p.Numbered(), func(u model.Numbered) bool { return u.Name == name }); i >= 0 {
		return p.Numbered()[i].Base
	}
	return ""
}
