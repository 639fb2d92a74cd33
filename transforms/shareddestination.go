package transforms

import (
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// SharedDestination is an option of [Write], and of the connectors' functions that write. It declares that the
// destination of a mirror may keep rows that the result lacks, such as those of other writers or of an earlier job.
//
//	kafkaio.Write(records, kafkaio.WriteOptions{Topic: "totals", Upserts: true}, transforms.SharedDestination())
//
// The job then does not look for such rows, whatever ownership the sink's own options declare. It still deletes the rows
// that leave its result. Without the option, a new job stops if it can neither rule out nor delete such rows. See
// docs/operations/rebuilds.md.
func SharedDestination() model.Option {
	return func(d *model.Definition) { d.Functions = append(d.Functions, plan.SharedDestination{}) }
}
