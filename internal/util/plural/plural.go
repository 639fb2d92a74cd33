// Package plural formats counts with singular or plural nouns, for messages.
package plural

import (
	"strconv"
	"strings"
)

// Format returns n and the noun, which is given in the singular: "1 entry", "2 entries".
func Format[N ~int | ~int64 | ~uint64](n N, noun string) string { return formatCount(int64(n), noun) }

func formatCount(n int64, noun string) string {
	number := strconv.FormatInt(n, 10) + " "
	switch {
	case n == 1:
		return number + noun
	case strings.HasSuffix(noun, "ry"):
		return number + strings.TrimSuffix(noun, "y") + "ies"
	case strings.HasSuffix(noun, "s"):
		return number + noun + "es"
	}
	return number + noun + "s"
}
