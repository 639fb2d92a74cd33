//go:build unix

package main

import (
	"github.com/millrace/millrace/testing/nexmark/engines"
	"github.com/millrace/millrace/testing/nexmark/topic"
)

func init() {
	for name, e := range engines.All() {
		runners[name], preparations[name] = e.Run, e.Prepare
		queriesOf[name] = engines.Queries(name)
	}
	topicReaders["flink-datastream"] = func(at topic.Place) Runner { return engines.DataStreamsFrom(at) }
}
