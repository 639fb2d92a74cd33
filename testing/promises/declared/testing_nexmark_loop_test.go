package declared

// What 15d1c06 offered in package testing/nexmark/loop.

import (
	"context"
	"github.com/millrace/millrace/testing/nexmark"
	"github.com/millrace/millrace/testing/nexmark/loop"
)

var _ func(ctx context.Context, c nexmark.Config) (nexmark.Result, error) = loop.Q5Shuffle
var _ func(ctx context.Context, q nexmark.Query, c nexmark.Config) (nexmark.Result, error) = loop.Run
