package model_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// A program declares a Pipeline, applies transforms to its collections, and passes it to a runner.
func Example() {
	var p model.Pipeline
	noon := model.TimestampOf(time.Date(2024, 3, 1, 12, 0, 0, 0, time.UTC))
	seconds := transforms.WithTimestamps(transforms.Create(&p, 5, 20, 50), func(s int) model.Timestamp {
		return noon.Add(time.Duration(s) * time.Second)
	})
	minutes := transforms.Window(seconds, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}})
	counts := transforms.CombineGlobally(minutes, transforms.Counting, model.Name("per minute"))
	transforms.ForEachElement(counts, func(_ context.Context, e model.Element[int64]) error {
		fmt.Println(e.Value, "in the minute from", e.Window.Start.Time().UTC().Format(time.TimeOnly))
		return nil
	})
	if _, err := (direct.Runner{}).Run(context.Background(), &p); err != nil {
		fmt.Println(err)
	}
	// Output: 3 in the minute from 12:00:00
}

// Construction errors are collected, so a program checks them once. Runners do so before they start.
func ExamplePipeline_Err() {
	var p model.Pipeline
	transforms.Filter(transforms.Create(&p, 1, 2), nil, model.Name("even"))
	if e, ok := errors.AsType[*model.BuildError](p.Err()); ok {
		fmt.Printf("%s: %v\n", e.Transform, e.Err)
	}
	// Output: even: the function is nil
}
