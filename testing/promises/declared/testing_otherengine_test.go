package declared

// What 15d1c06 offered in package testing/otherengine.

import (
	"context"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/testing/otherengine"
)

var _ func() = otherengine.Adopt
var _ func() func(context.Context, *model.Pipeline) (runners.Report, error) = otherengine.Run
