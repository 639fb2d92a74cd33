package mistakes_test

import (
	"context"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

func ignoreKeyed(context.Context, *transforms.Keyed[string, int], transforms.Output[string]) error {
	return nil
}

var statefulSideCases = []mistake{
	{"a SideOutput that is used twice", func(p *model.Pipeline) {
		var log transforms.SideOutput[string]
		transforms.DoKeyed(transforms.Create(p, model.KVOf("a", 1)), nil, ignoreKeyed, log.To(), log.To())
	}},
	{"sessions with a windowed side input", func(p *model.Pipeline) {
		rows := transforms.Create(p, model.KVOf("a", 1))
		side := transforms.AsMap(transforms.Window(rows, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Hour}}))
		transforms.DoKeyed(transforms.Window(rows, minuteSessions), nil, ignoreKeyed, transforms.WithSide(side))
	}},
}
