package mistakes_test

import (
	"context"
	"time"

	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

func succeed[T any](_ context.Context, v T) (T, error) { return v, nil }

// countAll adds an aggregation downstream of c. It counts ints to avoid instantiating Count for each T.
func countAll[T any](c model.PCollection[T]) {
	transforms.Count(transforms.Map(c, func(T) int { return 0 }))
}

// Some of these cases also use the dead-letter collection, to check that doing so causes no second error.
var deadLetterCases = []mistake{
	{"DeadLetters without a function", func(p *model.Pipeline) {
		var bad transforms.DeadLetters[int]
		transforms.TryMap[int, int](someInts(p), nil, bad.To())
		countAll(bad.Collection())
	}},
	{"DeadLetters with zero attempts", func(p *model.Pipeline) {
		var bad transforms.DeadLetters[int]
		transforms.TryMap(someInts(p), succeed, bad.AfterAttempts(0))
	}},
	{"DeadLetters downstream of a table", func(p *model.Pipeline) {
		var bad transforms.DeadLetters[int]
		transforms.TryMap(transforms.Values(transforms.Table(somePairs(p))), succeed, bad.To())
	}},
	{"DeadLetters of Map", func(p *model.Pipeline) {
		var bad transforms.DeadLetters[int]
		transforms.Map(someInts(p), same, bad.To())
		countAll(bad.Collection())
	}},
	{"DeadLetters of the composite Count", func(p *model.Pipeline) {
		var bad transforms.DeadLetters[int]
		transforms.Count(someInts(p), bad.To())
		countAll(bad.Collection())
	}},
	{"DeadLetters downstream of a construction error", func(p *model.Pipeline) {
		var bad transforms.DeadLetters[int]
		transforms.Map(transforms.Filter(someInts(p), nil), same, bad.To())
		countAll(bad.Collection())
	}},
	{"DeadLetters with the wrong element type", func(p *model.Pipeline) {
		var bad transforms.DeadLetters[string]
		transforms.TryMap(someInts(p), succeed, bad.To())
		countAll(bad.Collection())
	}},
	{"DeadLetters shared between different windows", func(p *model.Pipeline) {
		var bad transforms.DeadLetters[int]
		transforms.TryMap(transforms.Window(someInts(p), model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}}), succeed, bad.To())
		transforms.TryMap(someInts(p), succeed, bad.To())
	}},
	{"DeadLetters shared after its Collection was taken", func(p *model.Pipeline) {
		var bad transforms.DeadLetters[int]
		transforms.TryMap(someInts(p), succeed, bad.To())
		countAll(bad.Collection())
		transforms.Async(someInts(p), transforms.Calls{AtOnce: 1}, succeed, bad.To())
	}},
	{"two DeadLetters", func(p *model.Pipeline) {
		var one, bad transforms.DeadLetters[int]
		transforms.TryMap(someInts(p), succeed, one.To(), bad.To())
		countAll(bad.Collection())
	}},
	{"AfterAttempts on Async", func(p *model.Pipeline) {
		var bad transforms.DeadLetters[int]
		transforms.Async(someInts(p), transforms.Calls{AtOnce: 1}, succeed, bad.AfterAttempts(3))
	}},
	{"DeadLetters of csvio.Read", func(p *model.Pipeline) {
		var bad transforms.DeadLetters[flight]
		csvio.Read(p, "*.csv", csvio.Options[flight]{}, bad.To())
	}},
	{"BadRows passed to transforms.Read", func(p *model.Pipeline) {
		var bad csvio.BadRows
		transforms.Read(p, csvio.Source("*.csv", csvio.Options[flight]{}), bad.To())
		countAll(bad.Collection())
	}},
	{"BadRows shared by two sources", func(p *model.Pipeline) {
		var bad csvio.BadRows
		csvio.Read(p, "*.csv", csvio.Options[flight]{}, bad.To())
		csvio.Read(p, "*.csv", csvio.Options[flight]{}, bad.To())
	}},
	{"two BadRows", func(p *model.Pipeline) {
		var one, bad csvio.BadRows
		csvio.Read(p, "*.csv", csvio.Options[flight]{}, one.To(), bad.To())
		countAll(bad.Collection())
	}},
}
