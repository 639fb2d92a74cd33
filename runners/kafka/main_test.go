package kafka_test

import (
	"testing"

	"github.com/millrace/millrace/internal/testutil/waiting"
)

func TestMain(m *testing.M) {
	// Each test has its own cluster, and mostly waits for rebalances and timeouts.
	waiting.Overlap(6)
	m.Run()
}
