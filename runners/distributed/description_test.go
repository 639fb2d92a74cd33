package distributed

import (
	"testing"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

func TestANewRevisionIsRefused(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it simulates many bundles")
	t.Run("with -restore", func(t *testing.T) { checkNewRevision(t, false) })
	t.Run("by Flink", func(t *testing.T) { checkNewRevision(t, true) })
}

func checkNewRevision(t *testing.T, isJar bool) {
	revised := func(in rows) rows {
		return transforms.CombinePerKey(scale(transforms.Table(in), 1), transforms.Sum, model.Name("Revenue"), model.Revision("2"))
	}
	d := newDeployedJob(t)
	d.isJar = isJar
	d.want(story{version: "1"}, revenue(1), 0, 0)
	wantError(t, d.deploy(story{version: "2"}, revised), "Revenue: its revision has changed")
	d.wantRow("all: 5")

	// The flag is needed only once.
	d.want(story{version: "2", allowPartial: []string{"Revenue"}}, revised, 0, 0)
	d.want(story{version: "3"}, revised, 0, 0)
	d.wantRow("all: 8")
}

type adder struct{}

func (adder) New() int           { return 0 }
func (adder) Add(a, v int) int   { return a + v }
func (adder) Merge(a, b int) int { return a + b }
func (adder) Result(a int) int   { return a }

type renamedAdder struct{ adder }

type doubler struct{ adder }

func (doubler) Result(a int) int { return 2 * a }

func TestACombinerIsRefusedOnlyForOtherResults(t *testing.T) {
	with := func(c model.Combiner[int, int, int]) func(rows) rows {
		return func(in rows) rows {
			return transforms.CombinePerKey(scale(transforms.Table(in), 1), func() model.Combiner[int, int, int] { return c }, model.Name("Revenue"))
		}
	}
	d := newDeployedJob(t)
	d.want(story{version: "1"}, with(adder{}), 0, 0)
	d.want(story{version: "2"}, with(renamedAdder{}), 0, 0)
	d.wantRow("all: 6")
	wantError(t, d.deploy(story{version: "3"}, with(doubler{})), "other results")
}

func TestAnAddedFunctionThatKeepsTheRowsIsAccepted(t *testing.T) {
	d := newDeployedJob(t)
	d.want(story{version: "1"}, revenue(1), 0, 0)
	d.want(story{version: "2"}, func(in rows) rows {
		all := transforms.Filter(transforms.Table(in), func(model.KV[string, int]) bool { return true })
		return transforms.CombinePerKey(scale(all, 1), transforms.Sum, model.Name("Revenue"))
	}, 0, 0)
	d.wantRow("all: 6")
}
