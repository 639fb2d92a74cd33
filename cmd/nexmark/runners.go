package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/nexmark/loop"
	"github.com/millrace/millrace/internal/nexmark/pipeline"
	"github.com/millrace/millrace/internal/nexmark/topic"
	"github.com/millrace/millrace/testing/nexmark"
)

// A Runner computes a query over the configured events.
type Runner func(context.Context, nexmark.Query, nexmark.Config) (nexmark.Result, error)

// runners holds the runners for generated events, by their -runner and -compare names.
var runners = runnersForInput(pipeline.Generated)

func init() { runners["loop"], runners["sql"] = loop.Run, inSQL(pipeline.Streamed.Run) }

// supportedQueriesByRunner lists the supported queries by runner name. Unlisted runners support all queries.
var supportedQueriesByRunner = map[string][]nexmark.Query{
	"loop": loop.Queries(), "sql": pipeline.SQLQueries(), "sql-distributed": pipeline.SQLQueries(), "sql-kafka": pipeline.SQLQueries(),
}

func runnerSupportsQuery(runner string, q nexmark.Query) bool {
	supported, listed := supportedQueriesByRunner[runner]
	return !listed || slices.Contains(supported, q)
}

// runnerSetups holds the setup functions of the runners that need one, by name.
var runnerSetups = map[string]func(context.Context) error{}

// runnersForInput returns the Millrace runners, keyed by name. Each one reads its events from the given input.
func runnersForInput(in pipeline.Input) map[string]Runner {
	return map[string]Runner{
		"direct":           in.Run,
		"direct-debug":     in.RunDebug,
		"direct-in-memory": in.RunInMemory,
		"distributed":      in.RunDistributed,
		"kafka":            in.RunOnKafka,
		"sql":              inSQL(in.Run),
		"sql-distributed":  inSQL(in.RunDistributed),
		"sql-kafka":        inSQL(in.RunOnKafka),
	}
}

// inSQL returns a runner for the SQL form of the queries.
func inSQL(run Runner) Runner {
	return func(ctx context.Context, q nexmark.Query, c nexmark.Config) (nexmark.Result, error) {
		c.SQL = true
		return run(ctx, q, c)
	}
}

// supportedRunners returns the runners that support o's event source.
func (o options) supportedRunners() map[string]Runner {
	if o.brokers == nil {
		return runners
	}
	all := runnersForInput(o.inputTopicLocation().Events)
	for name, reader := range externalKafkaRunners {
		all[name] = reader(o.inputTopicLocation())
	}
	return all
}

// externalKafkaRunners holds the stream processors other than Millrace that can read the events from a Kafka topic, keyed by
// name.
var externalKafkaRunners = map[string]func(topic.Place) Runner{}

func (o options) inputTopicLocation() topic.Place {
	return topic.Place{Brokers: o.brokers, Partitions: o.partitions}
}

func runnerNames(runners map[string]Runner) string {
	return strings.Join(slices.Sorted(maps.Keys(runners)), ", ")
}

func (o options) checkRunner(name string) error {
	known := o.supportedRunners()
	if _, ok := known[name]; !ok {
		if externalKafkaRunners[name] != nil {
			return fmt.Errorf("%s reads only from a topic, so it needs -source kafka", name)
		}
		return fmt.Errorf("unknown runner %q, allowed: %s", name, runnerNames(known))
	}
	return nil
}
