package declared

// What 15d1c06 offered in package testing/nexmark/topic.

import (
	"context"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/nexmark"
	"github.com/millrace/millrace/testing/nexmark/topic"
)

var _ func(brokers []string) func(p *model.Pipeline, n int64) model.PCollection[nexmark.Event] = topic.Events
var _ func(ctx context.Context, brokers []string, n int64) error = topic.Fill
var _ func(ctx context.Context, brokers []string, n int64) (bool, error) = topic.Filled
var _ func(n int64) string = topic.Name
