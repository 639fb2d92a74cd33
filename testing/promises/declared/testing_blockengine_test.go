package declared

// What 15d1c06 offered in package testing/blockengine.

import (
	"context"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/testing/blockengine"
	"testing"
)

var _ func() = blockengine.Adopt
var _ func(t *testing.T, except string) = blockengine.Again
var _ blockengine.Engine
var _ func(_ blockengine.Engine, ctx context.Context, p *model.Pipeline) (runners.Report, error) = blockengine.Engine.Run
var _ = func(x blockengine.Engine) blockengine.Engine {
	var f0 int = x.Groups
	var f1 uint64 = x.Seed
	var f2 bool = x.Keep
	var f3 bool = x.Jumps
	var f4 func(watermark model.Timestamp) = x.Settled
	return blockengine.Engine{Groups: f0, Seed: f1, Keep: f2, Jumps: f3, Settled: f4}
}
