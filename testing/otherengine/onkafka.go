//go:build onkafka

package otherengine

import (
	"github.com/millrace/millrace/testing/internal/onkafka"
	"github.com/millrace/millrace/testing/internal/runby"
)

// With this tag, streamtest uses the runner on Kafka. Without it, tests need not be built with a broker.
func init() { runby.Run = onkafka.Run }
