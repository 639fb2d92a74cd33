package sink

import (
	"fmt"
	"strings"
)

// A MissingOutputError is returned by Commit if it has committed everything except the items in Things, which exist
// neither at their prepared location nor at their final location. If this Commit may be a retry, downstream consumers
// may have removed the items after an earlier commit, so the runner continues with a warning. Otherwise the items are
// lost, and the job fails.
type MissingOutputError struct {
	// Things are human-readable names of the missing output.
	Things []string
	// Lost reports that the sink knows that Things were never committed, so they are lost in any case.
	Lost bool
}

func (g *MissingOutputError) Error() string {
	const maxListed = 3
	list := strings.Join(g.Things[:min(maxListed, len(g.Things))], ", ")
	if omitted := len(g.Things) - maxListed; omitted > 0 {
		list += fmt.Sprintf(" and %d more", omitted)
	}
	return fmt.Sprintf("%s: prepared, and not found now", list)
}
