package versions

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/model"
)

// identityOf returns the identity from which [digests.ProgramOf] has computed a program.
func identityOf(program string) string { return program[:max(strings.LastIndexByte(program, '-'), 0)] }

// HasTables reports whether rows can be retracted anywhere in p.
func HasTables(p *model.Pipeline) bool {
	return slices.ContainsFunc(p.Nodes(), func(n *model.Node) bool { return n.Traits.KeepsTable || slices.ContainsFunc(n.Outputs, retracts) })
}

func retracts(c *model.Collection) bool { return c.Windowing.TakenBack != nil }
