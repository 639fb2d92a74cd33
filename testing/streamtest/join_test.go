package streamtest_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
)

type title = model.KV[string, string]

var call = model.KVOf[string, string]

func TestJoinPairsElementsOfOneWindow(t *testing.T) {
	var p model.Pipeline
	payments := streamtest.NewStream[amount](&p).
		Add(10*second, pay("ann", 3), pay("bob", 1)).
		Add(70*second, pay("ann", 5)).
		End()
	titles := streamtest.NewStream[title](&p).
		Add(50*second, call("ann", "Dr"), call("cid", "Sir")).
		Add(110*second, call("ann", "Prof")).
		End()
	w := minutes(0, 0)
	joined := transforms.Join(transforms.Window(payments, w), transforms.Window(titles, w),
		func(who string, n int, title string) model.KV[string, int] { return pay(title+" "+who, n) })
	streamtest.Collect(t, joined).WantPanes(t,
		streamtest.OnTime(between(0, 60), pay("Dr ann", 3)),
		streamtest.OnTime(between(60, 120), pay("Prof ann", 5)))
}

func TestJoinWaitsForTheSlowerSide(t *testing.T) {
	var p model.Pipeline
	payments := streamtest.NewStream[amount](&p).
		Add(10*second, pay("ann", 3)). // step 1
		Watermark(60 * second).        // step 3
		Watermark(120 * second).       // step 5
		End()                          // step 7
	titles := streamtest.NewStream[title](&p).
		Watermark(30*second).              // step 2
		Add(40*second, call("ann", "Dr")). // step 4
		Watermark(60 * second).            // step 6
		End()                              // step 8
	w := minutes(0, 0)
	joined := transforms.Join(transforms.Window(payments, w), transforms.Window(titles, w),
		func(who string, n int, title string) model.KV[string, int] { return pay(title+" "+who, n) })
	streamtest.Collect(t, joined).WantPanes(t,
		streamtest.OnTime(between(0, 60), pay("Dr ann", 3)).AtStep(6))
}

func TestLeftJoinCorrectsItselfWhenTheOtherSideIsLate(t *testing.T) {
	var p model.Pipeline
	payments := streamtest.NewStream[amount](&p).
		Add(10*second, pay("ann", 3)).
		Watermark(60 * second).
		End()
	titles := streamtest.NewStream[title](&p).
		Watermark(60*second).
		Watermark(61*second).
		Add(40*second, call("ann", "Dr")).
		End()
	w := minutes(time.Hour, model.Accumulating)
	joined := transforms.LeftJoin(transforms.Window(payments, w), transforms.Window(titles, w),
		func(who string, n int, title string, found bool) model.KV[string, int] {
			if !found {
				title = "?"
			}
			return pay(title+" "+who, n)
		})
	payments2 := streamtest.Capture(joined)
	streamtest.Run(t, &p)
	payments2.WantPanes(t,
		streamtest.OnTime(between(0, 60), pay("? ann", 3)),
		streamtest.Late(between(0, 60), pay("Dr ann", 3)))
}

// An early pane contains matched pairs but no unmatched payments, because their matches may still arrive.
func TestOuterJoinsEmitUnmatchedElementsAtWindowEnd(t *testing.T) {
	for _, panes := range []model.PaneMode{model.Accumulating, model.Retracting} {
		t.Run(panes.String(), func(t *testing.T) {
			var p model.Pipeline
			script := streamtest.NewScript(&p)
			payments, titles := streamtest.Input[amount](script, "payments"), streamtest.Input[title](script, "titles")
			payments.Add(10*second, pay("ann", 3), pay("bob", 1)) // step 1
			titles.Add(20*second, call("ann", "Dr"))              // step 2
			script.Watermark(60 * second)                         // step 3
			titles.Add(30*second, call("bob", "Sir"))             // step 4
			script.End()
			w := minutes(time.Hour, panes)
			w.Trigger = triggers.AfterWatermark{Early: triggers.Repeatedly{Trigger: triggers.AfterCount{N: 1}}, Late: triggers.Repeatedly{Trigger: triggers.AfterCount{N: 1}}}
			joined := transforms.FullJoin(transforms.Window(payments.Collection(), w), transforms.Window(titles.Collection(), w),
				func(who string, n int, title string, _, found bool) model.KV[string, int] {
					if !found {
						title = "?"
					}
					return pay(title+" "+who, n)
				})
			want := []streamtest.Pane[amount]{
				streamtest.Early(between(0, 60), pay("Dr ann", 3)).AtStep(2),
				streamtest.OnTime(between(0, 60), pay("? bob", 1)).AtStep(3),
			}
			if panes == model.Retracting {
				want = append(want, streamtest.OnTime(between(0, 60), pay("? bob", 1)).Retracted().AtStep(4))
			}
			want = append(want, streamtest.Late(between(0, 60), pay("Sir bob", 1)).AtStep(4))
			streamtest.Collect(t, joined).WantPanes(t, want...)
		})
	}
}

func TestCoGroupSeesKeysOfEitherSide(t *testing.T) {
	var p model.Pipeline
	payments := streamtest.NewStream[amount](&p).
		Add(10*second, pay("ann", 3), pay("bob", 1), pay("ann", 4)).
		End()
	titles := streamtest.NewStream[title](&p).
		Add(50*second, call("ann", "Dr"), call("cid", "Sir")).
		End()
	w := minutes(0, 0)
	sizes := transforms.CoGroup(transforms.Window(payments, w), transforms.Window(titles, w),
		func(who string, payments []int, titles []string, emit func(string)) {
			emit(fmt.Sprintf("%s: %d and %d", who, len(payments), len(titles)))
		})
	streamtest.Collect(t, sizes).WantPanes(t,
		streamtest.OnTime(between(0, 60), "ann: 2 and 1", "bob: 1 and 0", "cid: 0 and 1"))
}

func TestJoinOfSessionsMergesBothSides(t *testing.T) {
	var p model.Pipeline
	payments := streamtest.NewStream[amount](&p).
		Add(0, pay("ann", 3)).
		Add(16*second, pay("ann", 4)).
		End()
	titles := streamtest.NewStream[title](&p).
		Add(8*second, call("ann", "Dr")). // keeps the two payments in one session
		End()
	w := sessions(10*time.Second, 0, 0)
	joined := transforms.Join(transforms.Window(payments, w), transforms.Window(titles, w),
		func(who string, n int, title string) model.KV[string, int] { return pay(title+" "+who, n) })
	streamtest.Collect(t, joined).WantPanes(t,
		streamtest.OnTime(between(0, 26), pay("Dr ann", 3), pay("Dr ann", 4)))
}
