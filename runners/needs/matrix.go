package needs

import (
	"fmt"
	"strings"

	"github.com/millrace/millrace/runners"
)

// All returns all capabilities.
func All() []runners.Capability {
	all := make([]runners.Capability, len(rules))
	for i, r := range rules {
		all[i] = r.capability
	}
	return all
}

// Matrix returns a Markdown table with a row for each capability, and a column for each declaration.
func Matrix(declarations ...runners.Capabilities) string {
	var b strings.Builder
	b.WriteString("| capability | needed by |")
	for _, c := range declarations {
		fmt.Fprintf(&b, " %s |", strings.TrimPrefix(c.Runner, "the "))
	}
	fmt.Fprintf(&b, " without it |\n|%s\n", strings.Repeat("---|", len(declarations)+3))
	for _, r := range rules {
		fmt.Fprintf(&b, "| `%s` | %s |", r.capability, r.neededBy)
		for _, c := range declarations {
			fmt.Fprintf(&b, " %s |", r.cell(c))
		}
		fmt.Fprintf(&b, " %s%s |\n", r.reaction(), r.consequence)
	}
	return b.String()
}

func (r rule) cell(c runners.Capabilities) string {
	switch remedy := c.Remedies[r.capability]; {
	case c.Has(r.capability):
		return "yes"
	case remedy != "":
		return "no; " + remedy
	}
	return "no"
}

func (r rule) reaction() string {
	switch {
	case r.refuses:
		return "**refused:** "
	case r.isNeededBy != nil:
		return "**warning:** "
	}
	return ""
}
