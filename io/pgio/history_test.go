package pgio

import (
	"testing"

	"github.com/millrace/millrace/io/internal/logtest"
)

func TestAServerRestartWarnsUnlessItsHistoryCanBeVerified(t *testing.T) {
	log := logtest.Capture(t)
	for _, c := range []struct {
		at      position
		version int
		line    string
	}{
		{position{ServerStart: "now", LSN: 90}, 15, ""},
		{position{ServerStart: "before", LSN: 50}, 15, "INFO"},
		{position{ServerStart: "before", LSN: 90, Commit: commit{60, 1}}, 15, "INFO"},
		{position{ServerStart: "before", LSN: 90, Commit: commit{40, 1}}, 15, "WARN"},
		{position{ServerStart: "before", LSN: 50, Until: 70}, 13, "WARN"},
	} {
		logServerRestart(t.Context(), "orders", c.at, slotStatus{serverStart: "now", confirmedFlushLSN: 50}, c.version)
		log.Want(c.line)
	}
}
