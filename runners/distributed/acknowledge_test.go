package distributed

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

// An acknowledgedFeed is an unbounded source, whose splits end unless the feed is endless.
type acknowledgedFeed struct {
	*feed
	positions sync.Map // by split ID
}

func (*acknowledgedFeed) Bounded() bool      { return false }
func (*acknowledgedFeed) Acknowledges() bool { return true }

func (f *acknowledgedFeed) Acknowledge(_ context.Context, splits []source.Split) error {
	for _, s := range splits {
		f.positions.Store(s.ID, int(s.Position[0]))
	}
	return nil
}

func TestSourcesAreAcknowledged(t *testing.T) {
	for _, endless := range []bool{true, false} {
		f := &acknowledgedFeed{feed: rowFeed(0, 20, time.Second, endless)}
		var p model.Pipeline
		writeRows(transforms.Read[model.KV[string, int]](&p, f), &ledger{}, "all")
		isAcknowledged := func() bool {
			first, _ := f.positions.Load("0")
			second, _ := f.positions.Load("1")
			return first == 10 && second == 10
		}
		if _, err := (story{steady: !endless}).byLuck(t, &p, 1, isAcknowledged); err != nil || !isAcknowledged() {
			t.Errorf("endless=%v: the last positions were not acknowledged: %.500v", endless, err)
		}
	}
}

// Flink also finalizes bundles that finished after the checkpoint was taken.
func TestPositionsAreAcknowledgedAfterTwoCheckpoints(t *testing.T) {
	a := acknowledger{finalized: map[string]source.Split{}}
	var got []string
	now := model.Timestamp(0)
	readUpTo := func(position string) (finalize func()) {
		now = now.Add(finalizeTimeout)
		return a.request(now, []source.Split{{Position: []byte(position)}}, nil, func(splits []source.Split) bool {
			got = append(got, string(splits[0].Position))
			return true
		})
	}
	for _, finalize := range []func(){readUpTo("1"), readUpTo("2")} {
		finalize()
	}
	if len(got) > 0 {
		t.Errorf("after one checkpoint: %q", got)
	}
	readUpTo("3")()
	readUpTo("4")()
	if want := []string{"1", "3"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
