//go:build onkafka

package examples_test

import _ "github.com/millrace/millrace/testing/blockengine" // runs the scenarios on the Kafka runner
