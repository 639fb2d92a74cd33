package coder

import "slices"

// A Loss is a field whose values a migration does not preserve. Its Kind is [FieldRemoved] for a stored field that
// is dropped, or [FieldAdded] for a field that starts at zero.
type Loss struct {
	Difference
	// Hint suggests the tag that would preserve the values, if this added field looks like a renamed one. Otherwise
	// it is empty.
	Hint string
}

// Losses lists the fields that are lost when values of the stored schema are read with the current one.
func Losses(stored, current *Schema) []Loss {
	c := schemaComparison{seen: map[comparedNodePair]bool{}, renameHints: map[string]string{}}
	c.compare("", schemaRoot(stored), schemaRoot(current))
	var lost []Loss
	for _, d := range c.differences {
		if d.Kind != FieldAdded && d.Kind != FieldRemoved {
			continue
		}
		l := Loss{Difference: d}
		if name := c.renameHints[d.Path]; name != "" && d.Kind == FieldAdded {
			l.Hint = "if it was called " + name + ", give it the tag " + renameTagFor(name)
		}
		lost = append(lost, l)
	}
	return lost
}

// guessRenames pairs the added fields of a struct with removed fields of a compatible type, preferring a removed field
// at the same position. The from argument is the result of storedFieldIndexes.
func (c *schemaComparison) guessRenames(path string, stored, current *schemaNode, from []int) {
	from = slices.Clone(from)
	for _, anyPosition := range []bool{false, true} {
		for i, f := range current.fields {
			for j, g := range stored.fields {
				if from[i] >= 0 || !anyPosition && i != j || slices.Contains(from, j) {
					continue
				}

				// A number that takes the place of another probably continues it, even if the values cannot be converted.
				_, wasNumber := numericKinds[g.node.kind]
				_, isNumber := numericKinds[f.node.kind]
				replacesNumber := i == j && wasNumber && isNumber
				if replacesNumber || checkMigratable(compareStrictly(g.node, f.node)) == nil {
					from[i], c.renameHints[joinFieldPath(path, f.name)] = j, g.name
				}
			}
		}
	}
}
