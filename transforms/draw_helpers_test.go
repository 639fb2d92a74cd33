package transforms_test

import "pgregory.net/rapid"

// These helpers draw indices, because rapid's generic generators would be compiled separately for each type.

// drawOne draws one of the choices.
func drawOne[T any](rt *rapid.T, label string, choices []T) T {
	return choices[rapid.SampledFrom(indices(len(choices))).Draw(rt, label)]
}

// drawOrder returns a shuffled copy of values.
func drawOrder[T any](rt *rapid.T, label string, values []T) []T {
	shuffled := make([]T, len(values))
	for to, from := range rapid.Permutation(indices(len(values))).Draw(rt, label) {
		shuffled[to] = values[from]
	}
	return shuffled
}

func indices(n int) []int {
	all := make([]int, n)
	for i := range all {
		all[i] = i
	}
	return all
}
