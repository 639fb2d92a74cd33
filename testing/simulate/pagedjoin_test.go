package simulate_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/pagedjoin"
	"github.com/millrace/millrace/internal/sql/physical"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/simulate"
	"github.com/millrace/millrace/transforms"
)

func TestSimulatedPagedJoinsAreExactlyOnce(t *testing.T) {
	ascending := func(_, left, right value.Row) bool { return left < right }
	simulatePipelines(t, []pipeline{
		{name: "full join", build: pagedJoin(pagedjoin.Spec{Kind: logical.FullJoin})},
		{name: "left join with a condition", build: pagedJoin(pagedjoin.Spec{Kind: logical.LeftJoin, Match: ascending})},
		{name: "semi join", build: pagedJoin(pagedjoin.Spec{Kind: logical.SemiJoin})},
	}, 4000)
}

func pagedJoin(s pagedjoin.Spec) func(*model.Pipeline) {
	return func(p *model.Pipeline) {
		results := transforms.Join(wideRows(p, 70, 1), wideRows(p, 25, 2), func(_, _, _ value.Row) pagedjoin.Result { return pagedjoin.Result{} })
		pagedjoin.Install(results.Collection().Producer, s)
		simulate.Output(transforms.Map(results, func(r pagedjoin.Result) string { return strings.ReplaceAll(string(r.Key+"-"+r.Value), " ", "") }), simulate.Rows)
	}
}

// wideRows returns a table whose rows move among three join keys. Two rows fill a page, and some are equal.
func wideRows(p *model.Pipeline, changes int, seed uint64) model.PCollection[pagedjoin.Result] {
	byID := transforms.Map(readSightings(p, distinctTimeSightings(changes, seed)), func(kv model.KV[string, sighting]) model.KV[string, sighting] {
		return model.KVOf(fmt.Sprint(kv.Value.N%(changes/3)), kv.Value)
	})
	rows := transforms.Map(transforms.Table(byID), func(kv model.KV[string, sighting]) pagedjoin.Result {
		n := kv.Value.N
		return pagedjoin.Result{Key: value.Row(fmt.Sprint(3 * n / changes)), Value: value.Row(fmt.Sprintf("%200d", n%5))}
	})
	return transforms.Window(rows, physical.AsTable)
}
