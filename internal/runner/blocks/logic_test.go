package blocks_test

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// queryJob returns a job that sums a selection of a table. The logic stands for the SQL of the selection.
func queryJob(t *testing.T, logic string) *blocks.Job {
	t.Helper()
	var p model.Pipeline
	selected := transforms.Map(transforms.Table(transforms.Create(&p, model.KVOf("ann", 1)), model.Name("orders")), same)
	plan.Annotate(selected.Collection().Producer, plan.Logic(logic))
	transforms.CombinePerKey(selected, transforms.Sum, model.Name("sum"))
	j, err := blocks.NewJob(&p, 1)
	if err != nil {
		t.Fatal(err)
	}
	return j
}

func TestStateOfAnEditedQueryIsRejected(t *testing.T) {
	checking := func(logic string) *blocks.Job {
		j := queryJob(t, logic)
		j.RejectEditedQueries()
		return j
	}
	// open restores a stage, and returns its log.
	open := func(j *blocks.Job, stage int, log []byte) ([]byte, error) {
		task, err := j.Open(t.Context(), stage, 0, log)
		if err != nil {
			return nil, err
		}
		defer task.Close()
		task.RequestFullSnapshot()
		result, err := task.FinishBundle()
		return result.Log, err
	}
	for _, stage := range []int{1, 2} {
		// An earlier release has not recorded the query.
		var log []byte
		for _, j := range []*blocks.Job{queryJob(t, "all"), checking("all"), checking("all")} {
			var err error
			log, err = open(j, stage, log)
			if err != nil {
				t.Fatal(err)
			}
		}
		_, err := open(checking("large"), stage, log)
		if err == nil || !strings.Contains(err.Error(), "its input from a table has been edited") {
			t.Errorf("stage %d of the edited query is restored with: %v", stage, err)
		}
	}
}
