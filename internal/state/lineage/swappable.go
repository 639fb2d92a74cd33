package lineage

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/model"
)

// SwappableTransforms returns the transforms, including n, that could exchange names with n when the pipeline changes:
// those of the same kind whose automatic names differ from n's only in their number. It returns nil if the user named
// n.
func SwappableTransforms(p *model.Pipeline, n *model.Node) (swappable []*model.Node) {
	byName := map[string]*model.Node{}
	for _, o := range p.Nodes() {
		byName[o.Name] = o
	}
	for _, u := range p.Numbered() {
		part, ok := p.PartOf(u, n.Name)
		if !ok {
			continue
		}
		for _, other := range p.Numbered() {
			if o := byName[other.Name+part]; other.Base == u.Base && o != nil && o.Kind == n.Kind && !slices.Contains(swappable, o) {
				swappable = append(swappable, o)
			}
		}
	}
	return swappable
}

// DistinguishingFeatures returns, for each transform in all, the sorted identifying features that at least one other
// transform lacks. These features are sufficient for MatchesOtherTransform.
func DistinguishingFeatures(all map[string]Signature) map[string][]string {
	out := map[string][]string{}
	for name, features := range all {
		out[name] = []string{}
		for _, m := range slices.Sorted(maps.Keys(features)) {
			for _, other := range all {
				if !other[m] {
					out[name] = append(out[name], m)
					break
				}
			}
		}
	}
	return out
}

// SignatureOf converts a list returned by DistinguishingFeatures to a Signature.
func SignatureOf(list []string) Signature {
	out := Signature{}
	for _, m := range list {
		out[m] = true
	}
	return out
}
