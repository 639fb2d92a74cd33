package coder

import "slices"

// A Loss is a field whose values a migration does not carry over. Its Kind is [FieldRemoved]
// for a stored field that nothing takes over, or [FieldAdded] for one that starts at zero.
type Loss struct {
	Difference
	// Hint says which tag would keep the values, if this added field may be a removed one of
	// the same struct under another name. Otherwise it is empty.
	Hint string
}

// Losses lists the fields that are lost when values of the stored schema are read with the current one.
func Losses(stored, current *Schema) []Loss {
	c := comparison{seen: map[compared]bool{}, maybe: map[string]string{}}
	c.compare("", rootOf(stored), rootOf(current))
	var lost []Loss
	for _, d := range c.found {
		if d.Kind != FieldAdded && d.Kind != FieldRemoved {
			continue
		}
		l := Loss{Difference: d}
		if name := c.maybe[d.Path]; name != "" && d.Kind == FieldAdded {
			l.Hint = "if it was called " + name + ", give it the tag " + tagFor(name)
		}
		lost = append(lost, l)
	}
	return lost
}

// guess pairs the added fields of a struct with removed ones whose values they could hold. From is
// the result of sources. A renamed field tends to stay in its place, so those pairs come first.
func (c *comparison) guess(path string, stored, current *node, from []int) {
	from = slices.Clone(from)
	for _, anywhere := range []bool{false, true} {
		for i, f := range current.fields {
			for j, g := range stored.fields {
				if from[i] < 0 && (anywhere || i == j) && !slices.Contains(from, j) && refused(compareApart(g.node, f.node)) == nil {
					from[i], c.maybe[joinPath(path, f.name)] = j, g.name
				}
			}
		}
	}
}
