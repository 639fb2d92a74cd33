package keygroup

import (
	"encoding/hex"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/model"
)

func TestStoredWatermarkStatusesOpen(t *testing.T) {
	idle := func(watermark, until model.Timestamp) watermarkStatus {
		return watermarkStatus{Mark: blocks.Mark{Watermark: watermark, Idle: true, IdleUntil: until}}
	}
	current := []watermarkStatus{idle(10, 30), {Mark: blocks.Mark{Watermark: 20}, completeness: lacking}}
	withoutLimits := "01140014" // as defe77c6 stores an idle and an active key group
	for _, c := range []struct {
		name, stored   string
		hasIdleTimeout bool
		want           []watermarkStatus
	}{
		{"current", "011410143c", true, current},
		{"idle splits hold the watermark", withoutLimits, true, []watermarkStatus{idle(10, 10), {Mark: blocks.Mark{Watermark: 20}}}},
		{"a key group without splits does not", withoutLimits, false, []watermarkStatus{idle(10, model.MaxTimestamp), {Mark: blocks.Mark{Watermark: 20}}}},
	} {
		stored, _ := hex.DecodeString(c.stored)
		got := make([]watermarkStatus, 2)
		rest, err := decodeWatermarkStatuses(stored, got)
		if err != nil {
			t.Fatal(err)
		}
		g := Group{hasIdleTimeout: c.hasIdleTimeout}
		g.decodeIdleLimits(rest, got)
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %+v, want %+v", c.name, got, c.want)
		}
	}

	g := Group{hasIdleTimeout: true}
	if got := hex.EncodeToString(g.encodeSavedStatuses(&stage{watermarksByKeyGroup: current})); got != "011410143c" {
		t.Errorf("the stored form has changed to %s", got)
	}
}
