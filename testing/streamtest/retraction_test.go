package streamtest_test

import (
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
)

func TestRetractingPanesRetractThePreviousPane(t *testing.T) {
	var p model.Pipeline
	words := streamtest.NewStream[string](&p).
		Add(10*second, "a", "b").
		Watermark(60*second).
		Add(20*second, "a").
		Add(30*second, "a").
		End()
	counts := streamtest.Capture(count(words, minutes(time.Minute, model.Retracting)))
	streamtest.Run(t, &p)
	counts.WantPanes(t,
		streamtest.OnTime(between(0, 60), of("a", 1), of("b", 1)).Index(0),
		streamtest.OnTime(between(0, 60), of("a", 1)).Retracted().Index(0).AtStep(3),
		streamtest.Late(between(0, 60), of("a", 2)).Index(1).AtStep(3),
		streamtest.Late(between(0, 60), of("a", 2)).Retracted().Index(1).AtStep(4),
		streamtest.Late(between(0, 60), of("a", 3)).Index(2).AtStep(4))
	counts.Want(t, of("a", 3), of("b", 1)) // the final contents, without the retracted values
}

func TestMergedSessionsTakeBackTheirParts(t *testing.T) {
	var p model.Pipeline
	visits := streamtest.NewStream[string](&p).
		Add(0, "ann").
		Add(15*second, "ann", "ann").
		Watermark(30*second).
		Add(8*second, "ann").
		End()
	visitors := streamtest.Capture(count(visits, sessions(10*time.Second, time.Minute, model.Retracting)))
	streamtest.Run(t, &p)
	visitors.WantPanes(t,
		streamtest.OnTime(between(0, 10), of("ann", 1)),
		streamtest.OnTime(between(15, 25), of("ann", 2)),
		streamtest.OnTime(between(0, 10), of("ann", 1)).Retracted().AtStep(4),
		streamtest.Late(between(0, 25), of("ann", 4)).AtStep(4),
		streamtest.OnTime(between(15, 25), of("ann", 2)).Retracted().AtStep(4))
	visitors.WantInWindow(t, between(0, 10))
	visitors.WantInWindow(t, between(0, 25), of("ann", 4))
}

// The second aggregation counts how many words have each count. When a word arrives again, it moves from one count to
// the next.
func TestRetractionsCorrectASecondAggregation(t *testing.T) {
	var p model.Pipeline
	words := streamtest.NewStream[string](&p).
		Add(10*second, "a", "b", "c", "c").
		Watermark(60*second).
		Add(20*second, "a").
		End()
	counts := count(words, minutes(time.Minute, model.Retracting))
	howMany := streamtest.Capture(countCounts(counts))
	streamtest.Run(t, &p)
	howMany.Want(t, of("1", 1), of("2", 2))
}
