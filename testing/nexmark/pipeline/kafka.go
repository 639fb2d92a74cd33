package pipeline

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/testing/nexmark"
)

// RunOnKafka computes q as the only member of a new app, on the broker at c.Endpoint. The app's topics stay there.
func (in Input) RunOnKafka(ctx context.Context, q nexmark.Query, c nexmark.Config) (nexmark.Result, error) {
	return runner(in.runOnKafka).withFiles(ctx, q, c)
}

func (in Input) runOnKafka(ctx context.Context, q nexmark.Query, c nexmark.Config, folder string) (nexmark.Result, error) {
	var p model.Pipeline
	out, err := in.build(&p, q, c, folder)
	if err != nil {
		return nexmark.Result{}, err
	}
	r := kafka.Runner{Brokers: []string{c.Endpoint}, App: fmt.Sprintf("nexmark-%s-%08x", q, rand.Uint32()), Logger: slog.New(slog.DiscardHandler)}
	if _, err := r.Run(ctx, &p); err != nil {
		return nexmark.Result{}, err
	}
	return out.result(), nil
}
