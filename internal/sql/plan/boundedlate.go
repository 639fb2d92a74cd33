package plan

import (
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/engine"
	stages "github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/internal/util/timestats"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// This file makes a query of bounded tables give the batch answer or fail. Their watermarks only release state early. Which
// rows are late depends on the sizes of batches, so a result without them has no meaning.

// forbidLateRows annotates a transform whose rows all come from bounded tables, unless the script collects late rows.
func (b *builder) forbidLateRows(n *model.Node) {
	if n.Class != model.Exchange || b.RejectedTable != "" {
		return
	}
	sources := engine.SourcesOf(n)
	for _, src := range sources {
		isTable := stages.OperatorOf(src) != nil // a Go collection has the lateness that its program declares
		if !isTable || !src.Spec.(engine.SourceSpec).Bounded() {
			return
		}
	}
	stages.Annotate(n, stages.ForbidsLateRows{Explain: func(dropped int64) error { return lateRowsError(dropped, sources) }})
}

func lateRowsError(dropped int64, sources []*model.Node) error {
	var remedies []string
	for _, src := range sources {
		reporter, ok := source.As[timestats.OutOfOrdernessReporter](src.Spec.(engine.SourceSpec).Reads())
		if !ok {
			continue
		}
		if bound, ok := reporter.DisorderBound(); ok && bound.Needed > bound.Allowed {
			remedies = append(remedies, fmt.Sprintf("raise the delay of WATERMARK FOR in %s to INTERVAL '%d' SECOND, the smallest that suffices for the rows read so far",
				stages.OperatorOf(src).Title, (bound.Needed+time.Second-1)/time.Second))
		}
	}
	if remedies == nil { // another process has read the rows
		remedies = []string{"raise the delay of WATERMARK FOR"}
	}
	return fmt.Errorf("the result would lack %s, because the input is further out of order than its WATERMARK allows; %s, and run the job from the start; "+
		"or remove the WATERMARK, or collect late rows in a table with connector = 'rejected-rows'", plural.Format(dropped, "late row"), strings.Join(remedies, ", and "))
}
