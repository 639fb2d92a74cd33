//go:build unix

package main

import (
	"github.com/millrace/millrace/internal/nexmark/engines"
	"github.com/millrace/millrace/internal/nexmark/topic"
)

func init() {
	for name, e := range engines.All() {
		runners[name], runnerSetups[name] = e.Run, e.Prepare
		supportedQueriesByRunner[name] = engines.Queries(name)
	}
	externalKafkaRunners["flink-datastream"] = func(at topic.Place) Runner { return engines.DataStreamsFrom(at) }

	const streams = "kafka-streams"
	externalKafkaRunners[streams] = func(at topic.Place) Runner { return engines.KafkaStreamsFrom(at).Run }
	runnerSetups[streams], supportedQueriesByRunner[streams] = engines.KafkaStreamsFrom(topic.Place{}).Prepare, engines.Queries(streams)
}
