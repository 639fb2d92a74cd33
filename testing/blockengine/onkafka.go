//go:build onkafka

package blockengine

import (
	"github.com/millrace/millrace/testing/internal/onkafka"
	"github.com/millrace/millrace/testing/internal/runby"
)

// With this tag, all tests that can run by blocks run on Kafka. Without it, they need not be built with a broker.
func init() { runby.Run = onkafka.Run }
