// Package columnname matches the names of columns and fields across naming conventions, such as user_id and UserID.
//
// Invariant: case and underscores are the only differences that are ignored.
package columnname

import "strings"

// Similar reports whether two names match.
func Similar(a, b string) bool {
	return strings.EqualFold(withoutUnderscores(a), withoutUnderscores(b))
}

// Fold returns the form of a name for the keys of a map.
func Fold(name string) string { return strings.ToLower(withoutUnderscores(name)) }

func withoutUnderscores(name string) string { return strings.ReplaceAll(name, "_", "") }
