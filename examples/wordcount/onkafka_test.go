//go:build onkafka

package wordcount_test

import _ "github.com/millrace/millrace/testing/blockengine" // runs the scenarios on the Kafka runner
