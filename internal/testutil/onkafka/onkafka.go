// Package onkafka runs test pipelines on the Kafka runner with an in-process broker.
package onkafka

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/runners/restart"
)

// broker returns the shared in-process broker.
var broker = sync.OnceValue(func() *kfake.Cluster { return kfake.MustCluster(kfake.NumBrokers(1)) })

var applicationCounter atomic.Int64

// Run runs p as the only worker of a new application. If MILLRACE_TEST_SPILL is set, nearly all state spills.
func Run(ctx context.Context, p *model.Pipeline) (runners.Report, error) {
	r := kafka.Runner{
		Brokers: broker().ListenAddrs(), App: fmt.Sprint("story", applicationCounter.Add(1)), KeyGroups: 3,
		SessionTimeout: time.Minute, Restart: restart.None{}, Logger: slog.New(slog.DiscardHandler),
	}
	if os.Getenv("MILLRACE_TEST_SPILL") != "" {
		dir, err := os.MkdirTemp("", "millrace-spill-")
		if err != nil {
			return runners.Report{}, err
		}
		defer os.RemoveAll(dir)
		r.LocalDir, r.StateMemory = dir, 1<<10
	}
	return r.Run(ctx, p)
}
