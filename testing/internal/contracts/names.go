package contracts

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/millrace/millrace/model"
)

// NameOf returns the name of the transform that the user has applied, of which n may be an internal part. All parts of such a
// transform have the line of its call, whereas those of a user's composite have their own lines.
func NameOf(p *model.Pipeline, n *model.Node) string {
	name := cmp.Or(n.Label, n.Name)
	owners, _ := p.Owners(n)
	for _, owner := range owners[1:] {
		hasOtherLine := func(part *model.Node) bool { return part.Site != n.Site && IsNamed(p, part, owner) }
		if !slices.ContainsFunc(p.Nodes(), hasOtherLine) {
			name = owner
		}
	}
	return name
}

// IsNamed reports whether one of the names selects n, or a composite that contains it.
func IsNamed(p *model.Pipeline, n *model.Node, names ...string) bool {
	owners, _ := p.Owners(n)
	return slices.ContainsFunc(names, func(name string) bool {
		return slices.Contains(owners, name) || n.Label != "" && name == n.Label
	})
}

// CheckNames returns an error if an argument of an option selects no transform. The error lists the given candidates.
func CheckNames(p *model.Pipeline, option string, names []string, candidates []*model.Node) error {
	for _, name := range names {
		if slices.ContainsFunc(p.Nodes(), func(n *model.Node) bool { return IsNamed(p, n, name) }) {
			continue
		}
		var valid []string
		for _, n := range candidates {
			valid = append(valid, NameOf(p, n))
		}
		slices.Sort(valid)
		return fmt.Errorf("%s: the pipeline has no transform %q; use one of %q", option, name, slices.Compact(valid))
	}
	return nil
}
