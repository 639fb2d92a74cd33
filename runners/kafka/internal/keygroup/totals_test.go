package keygroup

import (
	"testing"

	"github.com/millrace/millrace/internal/runner/totals"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
)

func TestStoredLossesDoNotChange(t *testing.T) {
	const stored = `{"Read":{"dropped":3,"lost":{"file-removed":1800000000}}}`
	g := Group{changelog: newChangelogState(changelog.RecoveredState{})}
	g.writeTotals(totalsValueName, totals.ByTransform{"Read": {Dropped: 3, Lost: map[string]int64{"file-removed": 1_800_000_000}}})
	if got := g.changelog.lastLoggedValues; string(got["totals"]) != stored {
		t.Errorf(`the changelog has %q, want %s as "totals"`, got, stored)
	}
}
