package declared

// What 15d1c06 offered in package testing/nexmark/engines.

import (
	"context"
	"github.com/millrace/millrace/testing/nexmark"
	"github.com/millrace/millrace/testing/nexmark/engines"
)

var _ func() map[string]engines.Engine = engines.All
var _ engines.Engine
var _ = func(x engines.Engine) engines.Engine {
	var f0 func(context.Context) error = x.Prepare
	var f1 func(context.Context, nexmark.Query, nexmark.Config) (nexmark.Result, error) = x.Run
	return engines.Engine{Prepare: f0, Run: f1}
}
