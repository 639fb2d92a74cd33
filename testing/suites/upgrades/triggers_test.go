package upgrades

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
)

// oneWindow is a user's version of windowing.Global.
type oneWindow struct{}

func (oneWindow) AssignWindows(dst []model.Window, _ model.Timestamp) []model.Window {
	return append(dst, model.GlobalWindow)
}

func (oneWindow) Validate() error { return nil }
func (oneWindow) String() string  { return "one window" }

// Tables and windows have separate operators, which must read each other's keys. With little memory, the keys are spilled,
// and those of the join are saved as journals.
func TestATriggerChangesToAndFromThatOfATable(t *testing.T) {
	lazy := tableWindows
	lazy.Trigger = triggers.Repeatedly{Trigger: triggers.AfterCount{N: 7}}
	custom := tableWindows
	custom.Windows = oneWindow{}
	custom.Lateness = time.Hour // required to window a table

	build := func(w *world, s model.WindowingStrategy) func(*model.Pipeline) {
		return func(p *model.Pipeline) {
			side := func(name string) rows {
				grouped := mapRows(w.table(p, name), func(r row) row { return model.KVOf(r.Key%3, r.Value) })
				return transforms.Window(grouped, s)
			}
			left := side("left")
			pair := func(k, a, b int64, _ bool) row { return model.KVOf(k, 100*a+b) }
			w.count(sum(left, "sum"), "sums", model.Name("sums"))
			w.count(transforms.LeftJoin(left, side("right"), pair, model.Name("join")), "pairs", model.Name("pairs"))
		}
	}

	for name, versions := range map[string][]model.WindowingStrategy{
		"triggers":      {lazy, tableWindows, lazy, tableWindows, tableWindows},
		"custom window": {custom, custom, custom},
	} {
		for _, memory := range []int64{0, 2 << 10} {
			t.Run(fmt.Sprint(name, " ", memory), func(t *testing.T) {
				w := newWorld(t)
				w.runner.Checkpoints.Memory = memory
				for version, s := range versions {
					for i := range int64(25) {
						n := 25*int64(version) + i
						w.add("left", n%60, n%17-1)
						w.add("right", n%11, n%5-1)
					}
					w.runner.Parallelism = 1 + version%3
					w.mustRun(build(w, s))
					if s.Trigger == lazy.Trigger {
						continue
					}

					scratch := newWorld(t)
					scratch.events = w.events
					scratch.mustRun(build(scratch, tableWindows))
					for _, db := range []string{"sums", "pairs"} {
						if got, want := w.db(db).rows(), scratch.db(db).rows(); !slices.Equal(got, want) {
							t.Fatalf("%s of version %d:\n got %v\nwant %v\n%s", db, version, got, want, w.log.String())
						}
					}
				}
			})
		}
	}
}
