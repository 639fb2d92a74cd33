package simulate_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/simulate"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
)

// tablePipelines are the pipelines that use tables.
var tablePipelines = []pipeline{
	{name: "a table", build: func(p *model.Pipeline) {
		simulate.Output(transforms.Table(readSightings(p, inPairs(60, 1))), simulate.Rows)
	}},
	{name: "the changes of a table", build: func(p *model.Pipeline) {
		outputText(transforms.Changes(transforms.Table(readSightings(p, inOneSplit(60, 2)))))
	}},
	{name: "a table whose rows expire", build: func(p *model.Pipeline) {
		simulate.Output(transforms.ExpiringTable(readSightings(p, sightingsWithIdleKeys(120)), 20*time.Second), simulate.Rows)
	}},
	{name: "a join of two tables, and its sum", build: buildStockValueJoin},
	{name: "CoGroup3 of tables, and a join of a rekeyed table", build: buildReferenceJoins},
	{name: "a join of two tables by a foreign key", build: func(p *model.Pipeline) {
		words, others := transforms.Table(readSightings(p, distinctTimeSightings(60, 7))), transforms.Table(readSightings(p, distinctTimeSightings(20, 8)))
		joined := transforms.LeftJoinByForeignKey(words, others, func(_ string, s sighting) string { return fmt.Sprint("w", s.N%5) }, both)
		simulate.Output(joined, simulate.Rows)
	}},
	{name: "Suppress with a count trigger", build: func(p *model.Pipeline) {
		few := transforms.Suppress(transforms.ExpiringTable(readSightings(p, sightingsWithIdleKeys(120)), 20*time.Second), triggers.AfterCount{N: 5})
		simulate.Output(few, simulate.Rows)
	}},
	{name: "Suppress with a processing-time trigger", build: func(p *model.Pipeline) {
		few := transforms.Suppress(transforms.ExpiringTable(readSightings(p, sightingsWithIdleKeys(120)), 20*time.Second), triggers.AfterProcessingTime{Delay: time.Millisecond})
		simulate.Output(few, simulate.Rows)
	}},
	{name: "LatestPerKey with late elements", build: func(p *model.Pipeline) {
		last := transforms.LatestPerKey(transforms.Window(readLateSightings(p, inPairs(60, 5)), longLatenessWindows))
		simulate.Output(last, simulate.Latest(func(kv model.KV[string, sighting]) string { return kv.Key }))
	}},
}

// longLatenessWindows is a windowing strategy whose allowed lateness is so long that no element is dropped.
var longLatenessWindows = model.WindowingStrategy{Windows: fixed, Lateness: time.Hour, Panes: model.Accumulating}

// sightingsWithIdleKeys returns sightings of four words over n seconds. Two words stop appearing after a third of that time, and the
// other two appear until the end.
func sightingsWithIdleKeys(n int) (list []simulate.Timed[sighting]) {
	for _, e := range distinctTimeSightings(n, 6) {
		word := e.Value.N % 4
		if word < 2 && e.Value.N >= n/3 {
			continue
		}
		e.Value.Word = fmt.Sprintf("w%d", word)
		list = append(list, e)
	}
	return list
}

func buildStockValueJoin(p *model.Pipeline) {
	prices, stock := transforms.Table(readSightings(p, distinctTimeSightings(40, 3))), transforms.Table(readSightings(p, distinctTimeSightings(15, 4)))
	products := transforms.FullJoin(prices, stock, func(word string, price, pieces sighting, _, _ bool) model.KV[string, int] {
		return model.KVOf(word, price.N*pieces.N)
	})
	simulate.Output(transforms.Map(products, text), simulate.Rows)
	sum := transforms.CombineGlobally(transforms.Values(products), transforms.Sum)
	simulate.Output(transforms.Map(sum, text), simulate.Rows)
}

func buildReferenceJoins(p *model.Pipeline) {
	a, b, c := transforms.Table(readSightings(p, distinctTimeSightings(30, 7))), transforms.Table(readSightings(p, distinctTimeSightings(20, 8))), transforms.Table(readSightings(p, distinctTimeSightings(10, 9)))
	simulate.Output(transforms.CoGroup3(a, b, c, func(word string, a, b, c []sighting, emit func(string)) {
		emit(fmt.Sprint(word, a, b, c))
	}), simulate.Rows)
	byReference := transforms.KeyBy(a, func(kv model.KV[string, sighting]) string { return fmt.Sprintf("w%d", kv.Value.N%5) })
	referring := transforms.LeftJoin(byReference, b, func(_ string, kv model.KV[string, sighting], to sighting, _ bool) model.KV[string, int] {
		return model.KVOf(kv.Key, to.N)
	})
	simulate.Output(transforms.Map(transforms.Table(referring), text), simulate.Rows)
}

// Only a few rows fit in memory, so the join blocks until the checkpoint is durable and consumes nothing from the
// tables. The tables must still checkpoint their rows.
func TestATableIsSavedWhileTheJoinBehindItWaits(t *testing.T) {
	simulate.Run(t, buildStockValueJoin, simulate.Replay("0@0 setup 1 408201; 0@35 checkpoint 1; 0@43 shuffle 10 452449"))
}
