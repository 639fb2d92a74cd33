package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/testing/nexmark"
	"github.com/millrace/millrace/testing/nexmark/loop"
	"github.com/millrace/millrace/testing/nexmark/pipeline"
	"github.com/millrace/millrace/testing/nexmark/topic"
)

// Runner computes a query over the events of the configuration.
type Runner func(context.Context, nexmark.Query, nexmark.Config) (nexmark.Result, error)

// runners has the runners that generate the events, by their names for -runner and -compare.
var runners = runnersOf(pipeline.Generated)

func init() { runners["loop"] = loop.Run }

// queriesOf has the queries of runners, by their names. A runner that is not in it has all.
var queriesOf = map[string][]nexmark.Query{"loop": loop.Queries()}

func has(runner string, q nexmark.Query) bool {
	some, listed := queriesOf[runner]
	return !listed || slices.Contains(some, q)
}

// preparations has what must be done before some of them run, by their names.
var preparations = map[string]func(context.Context) error{}

// runnersOf returns the runners of pipelines that read the events from in.
func runnersOf(in pipeline.Input) map[string]Runner {
	return map[string]Runner{
		"direct":           in.Run,
		"direct-in-memory": in.RunInMemory,
		"distributed":      in.RunDistributed,
		"kafka":            in.RunOnKafka,
	}
}

// runners returns the runners for the source of o.
func (o options) runners() map[string]Runner {
	if o.brokers == nil {
		return runners
	}
	all := runnersOf(o.place().Events)
	for name, reader := range topicReaders {
		all[name] = reader(o.place())
	}
	return all
}

// topicReaders has the other engines that can read the events from a topic, by their names.
var topicReaders = map[string]func(topic.Place) Runner{}

func (o options) place() topic.Place {
	return topic.Place{Brokers: o.brokers, Partitions: o.partitions}
}

func namesOf(runners map[string]Runner) string {
	return strings.Join(slices.Sorted(maps.Keys(runners)), ", ")
}

func (o options) checkRunner(name string) error {
	known := o.runners()
	if _, ok := known[name]; !ok {
		if topicReaders[name] != nil {
			return fmt.Errorf("%s reads only from a topic, so it needs -source kafka", name)
		}
		return fmt.Errorf("unknown runner %q, allowed: %s", name, namesOf(known))
	}
	return nil
}
