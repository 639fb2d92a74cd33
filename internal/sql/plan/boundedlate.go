package plan

import (
	"fmt"
	"strings"
	"time"

	stages "github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/model"
)

// This file makes a query of bounded tables give the batch answer or fail. Their watermarks only release state early. Which
// rows are late depends on the sizes of batches, so a result without them has no meaning.

// forbidLateRows annotates a transform. A script that reads its rejected rows may have late ones.
func (b *builder) forbidLateRows(n *model.Node) {
	if n.Class != model.Exchange {
		return
	}
	rejected := b.rejected() // a later statement reads them
	stages.Annotate(n, stages.ForbidsLateRows{Explain: func(dropped int64, sources []stages.BoundedSource) error {
		if rejected.wasRead {
			return nil
		}
		return lateRowsError(dropped, sources)
	}})
}

// A permanentError ends the job, because the windows that lack the rows have closed.
type permanentError struct{ error }

func (permanentError) Permanent() bool { return true }

func lateRowsError(dropped int64, sources []stages.BoundedSource) error {
	var remedies []string
	for _, src := range sources {
		table := stages.OperatorOf(src.Node)
		if table == nil { // a Go collection has the lateness that its program declares
			return nil
		}
		if src.NeededDelay > 0 {
			seconds := (src.NeededDelay + time.Second - 1) / time.Second
			remedies = append(remedies, fmt.Sprintf("raise the delay of WATERMARK FOR in %s to INTERVAL '%d' SECOND, the smallest that suffices for the rows read so far", table.Title, seconds))
		}
	}
	if remedies == nil { // another process has read the rows
		remedies = []string{"raise the delay of WATERMARK FOR"}
	}
	return permanentError{fmt.Errorf("the result would lack %s, because the input is further out of order than its WATERMARK allows; %s; "+
		"or remove the WATERMARK, or write a table with connector = 'rejected-rows' to a sink; "+
		"if the job has stored state, also use a new -state-dir or -app, and remove the results that it has committed",
		plural.Format(dropped, "late row"), strings.Join(remedies, ", and "))}
}
