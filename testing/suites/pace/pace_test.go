package pace

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/pace"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
)

var seeds = flag.Uint64("seeds", 4, "the number of random inputs for each subject")

type texts = model.PCollection[string]

// A subject is a pipeline of two inputs.
type subject struct {
	name string
	// depends is what internal/pace must report for its transforms, in the words of the manual.
	depends string
	build   func(a, b rows) texts
}

const (
	ties       = "order of ties"
	everything = "pace, order, clock"
)

func TestFinalResultsDifferOnlyAsListed(t *testing.T) {
	for _, s := range slices.Concat(windowSubjects, keyedSubjects, joinSubjects, tableSubjects, listedSubjects, sqlSubjects) {
		t.Run(s.name, func(t *testing.T) {
			s.checkDependence(t)
			if strings.HasPrefix(s.depends, "pace") {
				return
			}
			results := 0
			for seed := range *seeds {
				results += s.compareSchedules(t, seed)
			}
			if results == 0 {
				t.Error("no input gave a result")
			}
		})
	}
}

func (s subject) checkDependence(t *testing.T) {
	var p model.Pipeline
	s.build(schedule{}.inputs(&p))
	if err := p.Err(); err != nil {
		t.Fatal(err)
	}
	var kinds pace.Kinds
	onlyTies := true
	for _, n := range p.Nodes() {
		// These inner steps of SQL, Suppress and foreign-key joins do vary, but the next step sorts or applies their output.
		if strings.Contains(n.Name, "/") && n.Traits.EmitsChanges {
			continue
		}
		kinds |= pace.Dependence(n)
		onlyTies = onlyTies && (pace.Dependence(n) == 0 || pace.OnlyTies(n))
	}
	got := kinds.String()
	if kinds != 0 && onlyTies {
		got = ties
	}
	if got != s.depends {
		t.Errorf("the transforms depend on %q, want %q", got, s.depends)
	}
}

// compareSchedules compares other schedules of one input with the live one, and returns the number of results.
func (s subject) compareSchedules(t *testing.T, seed uint64) int {
	r := rand.New(rand.NewPCG(seed, 0))
	events := randomEvents(r)
	last := events[len(events)-1].second - 5 + r.IntN(12)
	others := []schedule{{events, len(events), 1, last}, {events, 2 + r.IntN(8), 3, last}}
	if s.depends != "order" {
		for _, batch := range []int{1, len(events)} {
			others = append(others, schedule{reordered(r, events, s.depends == ties), batch, 1, last})
		}
	}

	live := s.finalResults(t, schedule{events, 1, 1, last})
	for _, other := range others {
		if diff := cmp.Diff(live, s.finalResults(t, other)); diff != "" {
			t.Fatalf("seed %d (-live +other):\n%s\nlive:  %v\nother: %v", seed, diff, events, other)
		}
	}
	return len(live)
}

// finalResults counts the results that were not retracted.
func (s subject) finalResults(t *testing.T, in schedule) map[string]int {
	var p model.Pipeline
	out := s.build(in.inputs(&p))
	captured := streamtest.Capture(out)
	streamtest.Run(t, &p, streamtest.Parallelism(in.tasks))

	counts := map[string]int{}
	for _, e := range captured.Elements() {
		result := fmt.Sprint(e.Value, " in ", e.Window)
		if out.Collection().Windowing.TakenBack == nil {
			result += fmt.Sprint(" at ", e.Timestamp)
		}
		if e.Pane.Retraction {
			counts[result]--
		} else {
			counts[result]++
		}
	}
	maps.DeleteFunc(counts, func(_ string, n int) bool { return n == 0 })
	return counts
}

func TestVariationsReportNoBuiltInTransform(t *testing.T) {
	subjects := slices.Concat(windowSubjects, keyedSubjects, joinSubjects, tableSubjects, listedSubjects, sqlSubjects)
	for _, s := range thorough.Sample(8, subjects) {
		t.Run(s.name, func(t *testing.T) {
			for seed := range max(1, *seeds/4) {
				events := randomEvents(rand.New(rand.NewPCG(seed, 0)))
				events = events[:min(len(events), 8)]
				var p model.Pipeline
				streamtest.Capture(s.build(schedule{events, 2, 1, events[len(events)-1].second}.inputs(&p)))
				streamtest.Run(t, &p, streamtest.CheckVariations())
			}
		})
	}
}
