package transforms_test

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

func asOf(sales, prices orders, opts ...model.Option) model.PCollection[string] {
	return transforms.JoinAsOf(sales, prices, func(k string, sale, price int, found bool) string {
		if !found {
			return fmt.Sprintf("%s %d free", k, sale)
		}
		return fmt.Sprintf("%s %d for %d", k, sale, price)
	}, opts...)
}

// salesAndPrices returns a new script with two inputs.
func salesAndPrices(p *model.Pipeline) (s *streamtest.Script, sales, prices *streamtest.Stream[order]) {
	s = streamtest.NewScript(p)
	return s, streamtest.Input[order](s, "sales"), streamtest.Input[order](s, "prices")
}

func TestJoinAsOfUsesTheVersionAtEventTime(t *testing.T) {
	wantPanesAtEachParallelism(t, func(p *model.Pipeline) model.PCollection[string] {
		s, sales, prices := salesAndPrices(p)
		sales.Add(30*second, buy("tea", 3))
		sales.Add(5*second, buy("tea", 1)) // before the first price
		sales.Add(20*second, buy("tea", 2), buy("cocoa", 9))
		prices.Add(20*second, buy("tea", 200)) // valid from 20 s
		prices.Add(10*second, buy("tea", 100), buy("coffee", 700))
		prices.Add(30*second+1, buy("tea", 300)) // 1 µs too late for the sale at 30 s
		sales.Watermark(60 * second)             // the prices may still change
		prices.Watermark(20 * second)            // the price at exactly 20 s may still change
		prices.Watermark(20*second + 1)
		s.End()
		return asOf(sales.Collection(), prices.Collection())
	},
		unfired(8, everything, "tea 1 free").Stamped(5*second),
		unfired(9, everything, "tea 2 for 200", "cocoa 9 free").Stamped(20*second),
		unfired(10, everything, "tea 3 for 200").Stamped(30*second))
}

func TestJoinAsOfTakesTheLastOfTwoVersionsOfOneMoment(t *testing.T) {
	var p model.Pipeline
	s, sales, prices := salesAndPrices(&p)
	prices.Add(10*second, buy("tea", 100))
	prices.Add(10*second, buy("tea", 101))
	sales.Add(10*second, buy("tea", 1), buy("tea", 2))
	s.End()
	streamtest.Collect(t, asOf(sales.Collection(), prices.Collection())).Want(t, "tea 1 for 101", "tea 2 for 101")
}

func TestJoinAsOfOfLateElements(t *testing.T) {
	var p model.Pipeline
	s, sales, prices := salesAndPrices(&p)
	prices.Add(10*second, buy("tea", 100))
	prices.Add(20*second, buy("tea", 200))
	s.Watermark(30 * second)
	sales.Add(25*second, buy("tea", 1))    // the price at 25 s is still in state
	sales.Add(15*second, buy("tea", 2))    // the price at 15 s has been discarded
	sales.Add(15*second, buy("coffee", 3)) // coffee never had a price
	prices.Add(15*second, buy("tea", 150)) // dropped, because a newer price has already replaced it
	prices.Add(25*second, buy("tea", 250)) // late, but applies to later sales
	sales.Add(40*second, buy("tea", 4))
	s.End()

	var late model.LateData[order]
	joined := streamtest.Capture(asOf(sales.Collection(), prices.Collection(), late.To()))
	dropped := streamtest.CaptureDropped(late.Collection())
	streamtest.Run(t, &p)
	joined.Want(t, "tea 1 for 200", "coffee 3 free", "tea 4 for 250")
	joined.WantDropped(t, 2)
	dropped.WantDropped(t, streamtest.TooLate(buy("tea", 2), buy("tea", 150)))
}

func withLateness(c orders, d time.Duration) orders {
	return transforms.Window(c, model.WindowingStrategy{Windows: windowing.Global{}, Lateness: d, Panes: model.Discarding})
}

func TestJoinAsOfKeepsVersionsForTheLateness(t *testing.T) {
	var p model.Pipeline
	s, sales, prices := salesAndPrices(&p)
	prices.Add(10*second, buy("tea", 100))
	prices.Add(20*second, buy("tea", 200))
	s.Watermark(30 * second)
	sales.Add(15*second, buy("tea", 1))
	sales.Add(5*second, buy("tea", 2)) // before the first price
	s.Watermark(80 * second)
	sales.Add(19*second, buy("tea", 3)) // the price at 19 s was replaced a minute ago
	s.End()
	joined := streamtest.Capture(asOf(withLateness(sales.Collection(), time.Minute), prices.Collection()))
	streamtest.Run(t, &p)
	joined.Want(t, "tea 1 for 100", "tea 2 free")
	joined.WantDropped(t, 1)
}

// A price is valid for ten seconds.
func TestVersionsOfJoinAsOfMayEnd(t *testing.T) {
	var p model.Pipeline
	s, sales, prices := salesAndPrices(&p)
	prices.Add(10*second, buy("tea", 100))
	sales.Add(19*second, buy("tea", 1))
	sales.Add(20*second, buy("tea", 2))
	prices.Add(30*second, buy("tea", 300))
	sales.Add(35*second, buy("tea", 3))
	s.Watermark(50 * second)
	sales.Add(36*second, buy("tea", 4))      // the price at 36 s has been discarded
	prices.Add(40*second, buy("tea", 400))   // already expired
	prices.Add(40*second+1, buy("tea", 500)) // expires in 1 µs
	sales.Add(50*second, buy("tea", 5))
	s.End()

	var late model.LateData[order]
	joined := streamtest.Capture(asOf(sales.Collection(), prices.Collection(), transforms.ValidFor(10*time.Second), late.To()))
	dropped := streamtest.CaptureDropped(late.Collection())
	streamtest.Run(t, &p)
	joined.Want(t, "tea 1 for 100", "tea 2 free", "tea 3 for 300", "tea 5 for 500")
	dropped.WantDropped(t, streamtest.TooLate(buy("tea", 4), buy("tea", 400)))
}

// Tea is not for sale from 20 s to 40 s.
func TestJoinAsOfOfDeletedRows(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewScript(&p)
	sales, prices := streamtest.Input[order](s, "sales"), streamtest.Input[upsert](s, "prices")
	prices.Add(10*second, set("tea", 100))
	prices.Add(20*second, deletionOf("tea"))
	prices.Add(40*second, set("tea", 400))
	for at := model.Timestamp(15); at <= 45; at += 10 {
		sales.Add(at*second, buy("tea", int(at)))
	}
	s.Watermark(30 * second)
	sales.Add(16*second, buy("tea", 16)) // the price at 16 s has been discarded
	s.End()
	joined := transforms.JoinAsOf(sales.Collection(), prices.Collection(), func(_ string, at int, price *int, found bool) string {
		if found != (price != nil) {
			t.Errorf("at %d: found is %v, and the price is %v", at, found, price)
		}
		if !found {
			return fmt.Sprintf("%d: not for sale", at)
		}
		return fmt.Sprintf("%d: for %d", at, *price)
	})
	streamtest.Collect(t, joined).Want(t, "15: for 100", "25: not for sale", "35: not for sale", "45: for 400")
}

// A buffered element holds the watermark, so its result is not late.
func TestResultsOfJoinAsOfAreOnTime(t *testing.T) {
	var p model.Pipeline
	s, sales, prices := salesAndPrices(&p)
	sales.Add(10*second, buy("tea", 1))
	sales.Add(59*second, buy("tea", 2))
	sales.Add(70*second, buy("tea", 3))
	s.Watermark(59 * second)
	s.Watermark(60 * second)
	s.End()
	joined := asOf(sales.Collection(), prices.Collection())
	byMinute := transforms.Window(joined, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}})
	streamtest.Collect(t, transforms.CombineGlobally(byMinute, transforms.Counting[string])).WantPanes(t,
		streamtest.OnTime(firstMinute, int64(2)).AtStep(5),
		streamtest.OnTime(fromTo(60, 120), int64(1)).AtStep(6))
}

// The results of an aggregation in the global window have the maximum timestamp.
func TestJoinAsOfAtTheEndOfTime(t *testing.T) {
	var p model.Pipeline
	totals := transforms.CombinePerKey(transforms.Create(&p, buy("tea", 1), buy("tea", 2)), transforms.Sum)
	streamtest.Collect(t, asOf(totals, totals)).Want(t, "tea 3 for 3")
}

// One watermark advance releases more elements of a key than one timer firing joins. Three elements share each
// timestamp, and the version changes every 100 seconds.
func TestJoinAsOfJoinsEachElementOfAHotKeyOnce(t *testing.T) {
	var p model.Pipeline
	s, sales, prices := salesAndPrices(&p)
	var want []string
	for i := range 1000 {
		at := model.Timestamp(i/3) * second
		if i%300 == 0 {
			prices.Add(at, buy("tea", i/300))
		}
		sales.Add(at, buy("tea", i))
		want = append(want, fmt.Sprintf("tea %d for %d", i, i/300))
	}
	sales.Watermark(1000 * second)
	prices.Watermark(1000 * second)
	s.End()
	streamtest.Collect(t, asOf(sales.Collection(), prices.Collection())).Want(t, want...)
}

// TestJoinAsOfMatchesALinearSearch compares JoinAsOf with a search through all versions.
func TestJoinAsOfMatchesALinearSearch(t *testing.T) {
	thorough.LimitCases(t, 25)
	rapid.Check(t, func(rt *rapid.T) {
		steps := drawJoinSteps(rt)
		validFor := rapid.SampledFrom([]int{3, 10, 2 * endOfSteps}).Draw(rt, "valid for")
		var versions, waiting []joinStep
		var want []string
		var dropped []int
		valid := func(key string, at int) (v joinStep, found bool) {
			for _, o := range versions {
				if o.key == key && o.at <= at && (!found || o.at >= v.at) {
					v, found = o, true
				}
			}
			return v, found
		}
		replay(steps, func(s joinStep, watermark int) {
			v, found := valid(s.key, watermark)
			limited, kept := validFor < endOfSteps, found && v.at+validFor > watermark
			switch {
			case found && s.at < v.at,
				limited && s.right && s.at+validFor <= watermark,
				limited && !s.right && s.at < watermark && !kept:
				dropped = append(dropped, s.value)
			case s.right:
				versions = append(versions, s)
			default:
				waiting = append(waiting, s)
			}
		}, func(step, watermark int) {
			var still []joinStep
			for _, s := range waiting {
				if s.at >= watermark {
					still = append(still, s)
					continue
				}
				said := fmt.Sprintf("%s %d free", s.key, s.value)
				if v, found := valid(s.key, s.at); found && s.at < v.at+validFor {
					said = fmt.Sprintf("%s %d for %d", s.key, s.value, v.value)
				}
				want = append(want, joinResult(step, s.at, said))
			}
			waiting = still
		})
		got, gone := runJoinSteps(t, rt, steps, func(a, b orders, late model.Option) model.PCollection[string] {
			if validFor > endOfSteps {
				return asOf(a, b, late)
			}
			return asOf(a, b, late, transforms.ValidFor(time.Duration(validFor)*time.Second))
		})
		wantSameUnordered(rt, "results", got, want)
		wantSameUnordered(rt, "dropped", gone, dropped)
	})
}

// There has been no measurement since 9 o'clock.
func ExampleValidFor() {
	var p model.Pipeline
	s := streamtest.NewScript(&p)
	flights, winds := streamtest.Input[model.KV[string, int]](s, "flights"), streamtest.Input[model.KV[string, int]](s, "winds")
	hour := 3600 * second
	winds.Add(9*hour, model.KVOf("JFK", 20))
	flights.Add(10*hour, model.KVOf("JFK", 12))
	flights.Add(12*hour, model.KVOf("JFK", 7))
	s.End()

	transforms.ForEach(transforms.JoinAsOf(flights.Collection(), winds.Collection(), func(_ string, flight, knots int, found bool) string {
		if !found {
			return fmt.Sprintf("flight %d: unknown", flight)
		}
		return fmt.Sprintf("flight %d: %d knots", flight, knots)
	}, transforms.ValidFor(2*time.Hour)), func(line string) { fmt.Println(line) })
	runExample(&p)
	// Output:
	// flight 12: 20 knots
	// flight 7: unknown
}
