//go:build unix

package engines

import (
	"context"
	"errors"
	"strings"

	"github.com/millrace/millrace/internal/nexmark/topic"
	"github.com/millrace/millrace/internal/testutil/jvm"
	"github.com/millrace/millrace/testing/nexmark"
)

// KafkaStreamsJars returns the directory of the jars of Kafka Streams.
func KafkaStreamsJars() (string, error) {
	return jarsForPOM("kafka-streams-4.3.1", "kafkastreams/pom.xml")
}

// kafkaStreamsClassPath returns the class path of Kafka Streams and of the compiled queries.
func kafkaStreamsClassPath() (string, error) {
	jars, jarsErr := KafkaStreamsJars()
	source, sourceErr := javaSources.ReadFile("kafkastreams/Streams.java")
	if err := errors.Join(jarsErr, sourceErr); err != nil {
		return "", err
	}
	classes, err := jvm.CompileClass("Streams", source, jars)
	return classes + ":" + jars + "/*", err
}

// KafkaStreamsFrom returns the kafka-streams engine. It always reads the events from Kafka, and does not delete its
// internal topics.
func KafkaStreamsFrom(at topic.Place) Engine {
	return Engine{
		Prepare: func(context.Context) error { _, err := kafkaStreamsClassPath(); return err },
		Run: func(ctx context.Context, q nexmark.Query, c nexmark.Config) (nexmark.Result, error) {
			classPath, err := kafkaStreamsClassPath()
			if err != nil {
				return nexmark.Result{}, err
			}
			return runJava(ctx, classPath, "Streams", q, c, strings.Join(at.Brokers, ","), at.Name(c.Events))
		},
	}
}
