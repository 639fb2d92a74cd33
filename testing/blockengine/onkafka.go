//go:build onkafka

package blockengine

import (
	"github.com/millrace/millrace/testing/internal/onkafka"
	"github.com/millrace/millrace/testing/internal/runby"
)

// With the onkafka build tag, tests that would run on blockengine use the Kafka runner instead. The tag keeps the
// in-process broker out of test binaries by default.
func init() { runby.RunnerOverride = onkafka.Run }
