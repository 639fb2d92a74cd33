package keygroup

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/runner/outagewait"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
	"github.com/millrace/millrace/testing/streamtest"
)

func TestStoredServersDoNotChange(t *testing.T) {
	const stored = `["reached db:5432","wrote db:5432"]`
	var p model.Pipeline
	streamtest.NewStream[int](&p).End()
	history := outagewait.NewHistory(&p)

	recovered := changelog.RecoveredState{Values: changelog.Values{"servers": {[]byte(stored)}}}
	g := Group{host: Host{Servers: history}, changelog: newChangelogState(recovered)}
	if err := g.restoreServers(); err != nil {
		t.Fatal(err)
	}
	if got := history.Facts(); !slices.Equal(got, []string{"reached db:5432", "wrote db:5432"}) {
		t.Errorf("got the facts %q", got)
	}

	g.saveServers()
	if got := g.changelog.lastLoggedValues["servers"]; string(got) != stored {
		t.Errorf("the changelog has %s, want %s", got, stored)
	}
}
