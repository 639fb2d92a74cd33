package dataflowpaper

import (
	"testing"

	"github.com/millrace/millrace/internal/testutil/onkafka"
	"github.com/millrace/millrace/internal/testutil/thorough"
)

func init() { onkafka.UseKafkaRunnerIfChild() }

func TestAllFiguresOnKafka(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "plays the tests again on Kafka")
	onkafka.RerunTestsOnKafka(t)
}
