// Package explain words the notes of package upgrade, for the author of a Go program or of an SQL script.
//
// Invariant: a text is assembled once, from typed values. Nothing searches or rewrites it afterwards.
package explain

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/internal/util/plural"
)

// Note returns the text of a note, or "" for nil.
func Note(n *upgrade.Note) string {
	if n == nil {
		return ""
	}
	return fmt.Sprintf(n.Template(), lists.Map(n.Args, func(a upgrade.Arg) any { return word(a) })...)
}

// Ref returns the name by which the program's author knows a transform.
func Ref(r upgrade.Ref) string {
	// In a script, a name without a slash is that of a table.
	if r.Title != "" && strings.Contains(r.Name, "/") {
		return r.Title
	}
	return r.Name
}

func word(a upgrade.Arg) string {
	switch a := a.(type) {
	case *upgrade.Note:
		return Note(a)
	case upgrade.Ref:
		return Ref(a)
	case upgrade.List:
		return strings.Join(lists.Map(a, word), ", ")
	case upgrade.Names:
		return fmt.Sprintf("%q", a)
	case upgrade.Amount:
		return plural.Format(a.N, a.Unit)
	case upgrade.Destination:
		if a.Server != "" {
			a.Location += " on " + a.Server
		}
		return mirror.Describe(a.Location, slices.Sorted(slices.Values(a.Key)))
	}
	return fmt.Sprint(a)
}

// Refusal words the reasons and the remedy of a change in one line, for a runner without a plan diff.
func Refusal(c upgrade.Change) string {
	var parts []string
	for _, detail := range c.Details {
		parts = append(parts, Note(detail))
	}
	if c.Remedy != nil {
		parts = append(parts, Note(c.Remedy))
	}
	return strings.Join(parts, "; ")
}
