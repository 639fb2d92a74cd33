//go:build onkafka

package main

import _ "github.com/millrace/millrace/testing/blockengine" // runs the scenarios on the Kafka runner
