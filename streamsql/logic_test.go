package streamsql_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/streamsql"
)

// The Kafka runner and Flink store digests of the SQL between each table and its consumers, and refuse a script whose
// digests differ. The digests are therefore a stored format: if one changes, the workers of an unchanged script do not
// start. Use -rewrite only to add cases.
//
// The directive query builds a Go query, and script builds a script on scriptTables. Both print the digest of each
// stateless transform, and those by which the state of a part of a statement is recognized.
func TestLogicDigestsDoNotChange(t *testing.T) {
	datadriven.RunTest(t, "testdata/logic", func(t *testing.T, d *datadriven.TestData) string {
		p := new(model.Pipeline)
		if d.Cmd == "script" {
			p = newScriptJob(t).pipeline(d.Input)
		} else {
			streamsql.Query[Line](p, "q", d.Input, append(inputs(p), streamsql.AllowUnboundedState())...)
		}
		if err := p.Err(); err != nil {
			d.Fatalf(t, "%v", err)
		}

		// The order in which the planner adds transforms is not stored.
		var lines []string
		job, _ := describe.Pipeline(p)
		for _, n := range job.Nodes {
			if n.Logic != "" {
				lines = append(lines, fmt.Sprintf("logic %s: %s", n.Name, n.Logic))
			}
			if part := n.SQL; n.Family() != "" {
				lines = append(lines, fmt.Sprintf("part %s: inputs=%s filters=%s rows=%s use=%s", n.Name, part.Inputs, part.Filters, part.Rows, part.Use))
			}
		}
		slices.Sort(lines)
		return strings.Join(lines, "\n")
	})
}
