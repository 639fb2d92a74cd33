package pipeline

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/testing/nexmark"
)

// RunOnKafka computes q on the Kafka runner, using the broker at c.Endpoint. The application's topics are not
// deleted. If c.App has other workers, their results must be summed.
func (in Input) RunOnKafka(ctx context.Context, q nexmark.Query, c nexmark.Config) (nexmark.Result, error) {
	return queryRunner(in.runOnKafka).runWithOutputDir(ctx, q, c)
}

func (in Input) runOnKafka(ctx context.Context, q nexmark.Query, c nexmark.Config, dir string) (nexmark.Result, error) {
	var p model.Pipeline
	out, err := in.build(&p, q, c, dir)
	if err != nil {
		return nexmark.Result{}, err
	}
	app := cmp.Or(c.App, fmt.Sprintf("nexmark-%s-%08x", q, rand.Uint32()))
	report, err := kafka.Runner{Brokers: []string{c.Endpoint}, App: app, KeyGroups: c.KeyGroups, Logger: slog.New(slog.DiscardHandler)}.Run(ctx, &p)
	if err != nil {
		return nexmark.Result{}, err
	}
	if c.Saved != nil && report.Member != nil {
		c.Saved.Checkpoints = report.Member.Steps
	}
	return out.result(), nil
}
