package main

import (
	"context"
	"encoding/json"
	"os"

	"github.com/millrace/millrace/examples/flights/internal/report"
	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// Results holds the job's results, or some of them. They pass through a file, because a distributed job has no single
// process that sees them all.
type Results struct {
	Hours     []report.Hour
	Rain      []Delays // by rain category
	Airlines  []Delays
	Routes    []Delays // the ten routes with the highest mean delay
	Ranking   int64    // number of rankings emitted, up to and including Routes
	Cancelled int64
	BadRows   []csvio.BadRow
}

// toPartialResults converts each element to a partial Results value in the global window.
func toPartialResults[T any](c model.PCollection[T], convert func(model.Element[T]) Results) model.PCollection[Results] {
	return transforms.Window(transforms.MapElement(c, convert), model.WindowingStrategy{Windows: windowing.Global{}})
}

// mergePartialResults merges the partial results into one value, at the end of the input.
func mergePartialResults(parts ...model.PCollection[Results]) model.PCollection[Results] {
	return transforms.CombineGlobally(transforms.Flatten(parts...), func() model.Combiner[Results, Results, Results] { return merger{} })
}

type merger struct{}

func (merger) New() Results               { return Results{} }
func (m merger) Add(a, b Results) Results { return m.Merge(a, b) }
func (merger) Result(a Results) Results   { return a }

func (merger) Merge(a, b Results) Results {
	a.Hours, a.Rain, a.Airlines = append(a.Hours, b.Hours...), append(a.Rain, b.Rain...), append(a.Airlines, b.Airlines...)
	a.Cancelled, a.BadRows = a.Cancelled+b.Cancelled, append(a.BadRows, b.BadRows...)
	if b.Ranking > a.Ranking {
		a.Routes, a.Ranking = b.Routes, b.Ranking
	}
	return a
}

// WriteResults writes the results to a JSON file.
func WriteResults(c model.PCollection[Results], path string) {
	lines := transforms.TryMap(c, func(_ context.Context, r Results) (string, error) {
		line, err := json.Marshal(r)
		return string(line), err
	})
	textio.Write(lines, path, textio.WriteOptions{Shards: 1, Overwrite: true})
}

// ReadResults reads the file that WriteResults has written. It is empty if the input had no rows.
func ReadResults(path string) (*Results, error) {
	r := new(Results)
	line, err := os.ReadFile(path)
	if len(line) > 0 {
		err = json.Unmarshal(line, r)
	}
	return r, err
}
