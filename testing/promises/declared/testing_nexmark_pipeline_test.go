package declared

// What 15d1c06 offered in package testing/nexmark/pipeline.

import (
	"context"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/testing/nexmark"
	"github.com/millrace/millrace/testing/nexmark/pipeline"
)

var _ func(n int64) source.Source[nexmark.Event] = pipeline.Events
var _ *pipeline.Input = &pipeline.Generated
var _ pipeline.Input
var _ func(_ pipeline.Input, ctx context.Context, q nexmark.Query, c nexmark.Config) (nexmark.Result, error) = pipeline.Input.RunInMemory
var _ func(_ pipeline.Input, ctx context.Context, q nexmark.Query, c nexmark.Config) (nexmark.Result, error) = pipeline.Input.Run
var _ func(_ pipeline.Input, ctx context.Context, q nexmark.Query, c nexmark.Config) (nexmark.Result, error) = pipeline.Input.RunDistributed
var _ = func(x func(p *model.Pipeline, n int64) model.PCollection[nexmark.Event]) pipeline.Input {
	return pipeline.Input(x)
}
