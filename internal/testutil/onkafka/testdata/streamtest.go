package streamtest

import (
	"github.com/millrace/millrace/internal/testutil/onkafka"
	"github.com/millrace/millrace/internal/testutil/runby"
)

// overlay.json adds this file to package streamtest, so that go test -overlay runs any package's scenarios on the Kafka
// runner. A build tag would make users download the broker, because go mod tidy follows files with any tag.
func init() { runby.RunnerOverride = onkafka.Run }
