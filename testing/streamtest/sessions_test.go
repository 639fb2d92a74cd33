package streamtest_test

import (
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
)

func TestSessionEndsAGapAfterItsLastElement(t *testing.T) {
	var p model.Pipeline
	visits := streamtest.NewStream[string](&p).
		Add(0, "ann").
		Add(8*second, "ann").
		Watermark(18*second - tick).
		Watermark(18 * second).
		End()
	streamtest.Collect(t, count(visits, sessions(10*time.Second, 0, 0))).WantPanes(t,
		streamtest.OnTime(between(0, 18), of("ann", 2)).AtStep(4))
}

func TestSessionsArePerKey(t *testing.T) {
	var p model.Pipeline
	visits := streamtest.NewStream[string](&p).
		Add(0, "ann").
		Add(5*second, "bob").
		Add(8*second, "ann").
		End()
	streamtest.Collect(t, count(visits, sessions(10*time.Second, 0, 0))).WantPanes(t,
		streamtest.OnTime(between(5, 15), of("bob", 1)),
		streamtest.OnTime(between(0, 18), of("ann", 2)))
}

func TestElementsAGapApartAreTwoSessions(t *testing.T) {
	var p model.Pipeline
	visits := streamtest.NewStream[string](&p).
		Add(0, "ann").
		Add(10*second, "ann"). // the first session ends exactly here
		End()
	streamtest.Collect(t, count(visits, sessions(10*time.Second, 0, 0))).WantPanes(t,
		streamtest.OnTime(between(0, 10), of("ann", 1)),
		streamtest.OnTime(between(10, 20), of("ann", 1)))
}

func TestElementThatFillsAGapMakesTwoSessionsOne(t *testing.T) {
	var p model.Pipeline
	visits := streamtest.NewStream[string](&p).
		Add(0, "ann").
		Add(15*second, "ann").
		Add(7*second, "ann").
		End()
	streamtest.Collect(t, count(visits, sessions(10*time.Second, 0, 0))).WantPanes(t,
		streamtest.OnTime(between(0, 25), of("ann", 3)))
}

func TestLateElementInsideASession(t *testing.T) {
	var p model.Pipeline
	visits := streamtest.NewStream[string](&p).
		Add(0, "ann").
		Add(8*second, "ann").
		Watermark(20*second).
		Add(3*second, "ann").
		End()
	streamtest.Collect(t, count(visits, sessions(10*time.Second, time.Minute, model.Accumulating))).WantPanes(t,
		streamtest.OnTime(between(0, 18), of("ann", 2)).Index(0),
		streamtest.Late(between(0, 18), of("ann", 3)).Index(1))
}

func TestLateElementThatExtendsASessionPastTheWatermarkReopensIt(t *testing.T) {
	var p model.Pipeline
	visits := streamtest.NewStream[string](&p).
		Add(0, "ann").
		Watermark(12*second).
		Add(5*second, "ann"). // the session now ends at 15 s
		Watermark(15 * second).
		End()
	streamtest.Collect(t, count(visits, sessions(10*time.Second, time.Minute, model.Accumulating))).WantPanes(t,
		streamtest.OnTime(between(0, 10), of("ann", 1)).Index(0).AtStep(2),
		streamtest.OnTime(between(0, 15), of("ann", 2)).Index(0).First().AtStep(4))
}

func TestLateElementThatExtendsASessionShortOfTheWatermarkIsLate(t *testing.T) {
	var p model.Pipeline
	visits := streamtest.NewStream[string](&p).
		Add(0, "ann").
		Watermark(30*second).
		Add(5*second, "ann").
		End()
	streamtest.Collect(t, count(visits, sessions(10*time.Second, time.Minute, model.Accumulating))).WantPanes(t,
		streamtest.OnTime(between(0, 10), of("ann", 1)),
		streamtest.Late(between(0, 15), of("ann", 2)).Index(0).AtStep(3)) // index 0, because the merged session is a new window
}

func TestLateElementThatMergesTwoSessionsThatFired(t *testing.T) {
	var p model.Pipeline
	visits := streamtest.NewStream[string](&p).
		Add(0, "ann").
		Add(15*second, "ann", "ann").
		Watermark(30*second).
		Add(8*second, "ann").
		End()
	streamtest.Collect(t, count(visits, sessions(10*time.Second, time.Minute, model.Accumulating))).WantPanes(t,
		streamtest.OnTime(between(0, 10), of("ann", 1)),
		streamtest.OnTime(between(15, 25), of("ann", 2)),
		streamtest.Late(between(0, 25), of("ann", 4)).AtStep(4))
}

func TestDiscardingSessionsDropFiredElements(t *testing.T) {
	var p model.Pipeline
	visits := streamtest.NewStream[string](&p).
		Add(0, "ann").
		Add(15*second, "ann", "ann").
		Watermark(30*second).
		Add(8*second, "ann").
		End()
	streamtest.Collect(t, count(visits, sessions(10*time.Second, time.Minute, model.Discarding))).WantPanes(t,
		streamtest.OnTime(between(0, 10), of("ann", 1)),
		streamtest.OnTime(between(15, 25), of("ann", 2)),
		streamtest.Late(between(0, 25), of("ann", 1)))
}

func TestElementThatIsTooLateAloneIsTakenByASessionThatIsOpen(t *testing.T) {
	var p model.Pipeline
	visits := streamtest.NewStream[string](&p).
		Add(0, "ann").
		Add(9*second, "ann").
		Watermark(15*second).
		Add(1*second, "ann"). // on its own, this session would end at 11 s and be dropped
		Add(1*second, "bob"). // has no session to merge with
		End()
	visitors := streamtest.Capture(count(visits, sessions(10*time.Second, 0, 0)))
	streamtest.Run(t, &p)
	visitors.WantPanes(t, streamtest.OnTime(between(0, 19), of("ann", 3)))
	visitors.WantDropped(t, 1)
}

func TestSessionIsDroppedOnceTheWatermarkHasPassedItsLateness(t *testing.T) {
	var p model.Pipeline
	visits := streamtest.NewStream[string](&p).
		Add(0, "ann").
		Watermark(15*second-tick).
		Add(0, "ann"). // the last element that is accepted
		Watermark(15*second).
		Add(0, "ann").
		Add(5*second, "ann"). // this session ends at 15 s, and accepts late data until 20 s
		End()
	visitors := streamtest.Capture(count(visits, sessions(10*time.Second, 5*time.Second, model.Accumulating)))
	streamtest.Run(t, &p)
	visitors.WantPanes(t,
		streamtest.OnTime(between(0, 10), of("ann", 1)),
		streamtest.Late(between(0, 10), of("ann", 2)),
		streamtest.Late(between(5, 15), of("ann", 1)))
	visitors.WantDropped(t, 1)
}
