package simulate_test

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/testing/simulate"
	"github.com/millrace/millrace/transforms"
)

// A sighting is a test element that contains its own event time. N is unique within an input.
type sighting struct {
	Word string
	N    int
	At   model.Timestamp
}

func wordSeen(s sighting) string { return s.Word }

// readSightings reads sightings and keys them by word. No sighting is late.
func readSightings(p *model.Pipeline, events []simulate.Timed[sighting]) model.PCollection[model.KV[string, sighting]] {
	return transforms.KeyBy(transforms.Read(p, simulate.Stream[sighting]{Events: events}), wordSeen)
}

// readLateSightings is like seen, but uses a heuristic watermark. Which sightings are late depends on the schedule.
func readLateSightings(p *model.Pipeline, events []simulate.Timed[sighting]) model.PCollection[model.KV[string, sighting]] {
	late := source.WithWatermarks(simulate.Stream[sighting]{Events: events}, source.BoundedOutOfOrderness(time.Second))
	return transforms.KeyBy(transforms.Read(p, late), wordSeen)
}

// sightings generates n out-of-order sightings over n seconds, using a few distinct words. Timestamps are multiples of
// half a second, so many are equal or exactly at the bounds of a join interval.
func sightings(n int, seed uint64) (list []simulate.Timed[sighting]) {
	const half = 500_000
	r := rand.New(rand.NewPCG(seed, 2))
	for i := range n {
		at := model.Timestamp(2*i+r.IntN(16)-8) * half
		list = append(list, simulate.At(at, sighting{Word: fmt.Sprintf("w%d", r.IntN(4)), N: i, At: at}))
	}
	return list
}

// distinctTimeSightings generates sightings with distinct timestamps, for transforms that would otherwise break ties by arrival order.
func distinctTimeSightings(n int, seed uint64) []simulate.Timed[sighting] {
	list := sightings(n, seed)
	for i := range list {
		list[i].At += model.Timestamp(i)
		list[i].Value.At = list[i].At
	}
	return list
}

// inOneSplit generates sightings such that each word occurs in only one split. The sightings of a word therefore arrive
// in the same order under every schedule, although not in timestamp order.
func inOneSplit(n int, seed uint64) []simulate.Timed[sighting] {
	const splits = 3 // the number of splits of a Stream
	list := distinctTimeSightings(n, seed)
	for i := range list {
		list[i].Value.Word = fmt.Sprintf("w%d", i%splits+i/splits%2*splits)
	}
	return list
}

// inPairs is like inOneSplit, but each pair of consecutive sightings of a word shares a timestamp.
func inPairs(n int, seed uint64) []simulate.Timed[sighting] {
	list := inOneSplit(n, seed)
	const apart = 6 // distance between sightings of the same word
	for i := range list {
		if i/apart%2 == 1 {
			list[i].At = list[i-apart].At
			list[i].Value.At = list[i].At
		}
	}
	return list
}

// stragglers reads sightings of which some are delayed by 30 seconds. All are in one split, and a batch spans less than
// 30 seconds, so the delayed sightings are always late and the others never are.
func stragglers(p *model.Pipeline, n int, seed uint64) model.PCollection[model.KV[string, sighting]] {
	r := rand.New(rand.NewPCG(seed, 3))
	var list []simulate.Timed[sighting]
	for i := range n {
		at := model.Timestamp(2*i+r.IntN(4)) * 500_000
		if i >= n/2 && i%7 == 0 {
			at = at.Add(-30 * time.Second)
		}
		list = append(list, simulate.At(at, sighting{Word: fmt.Sprintf("w%d", r.IntN(4)), N: i, At: at}))
	}
	late := source.WithWatermarks(simulate.Stream[sighting]{Events: list, Partitions: 1}, source.BoundedOutOfOrderness(2*time.Second))
	return transforms.KeyBy(transforms.Read(p, late), wordSeen)
}
