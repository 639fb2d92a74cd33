package auctions

import (
	"cmp"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/nexmark"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

func bidder(bid nexmark.Event) int64 { return bid.Ref }

// BidsPerSession counts each bidder's bids in session windows with a ten-second gap.
func BidsPerSession(events Events) model.PCollection[model.KV[int64, int64]] {
	sessions := model.WindowingStrategy{Windows: windowing.Sessions{Gap: 10 * time.Second}}
	bidders := transforms.FilterMap(events, func(e *nexmark.Event, bidder *int64) bool {
		*bidder = e.Ref
		return e.Kind == nexmark.Bid
	})
	return transforms.Count(transforms.Window(bidders, sessions))
}

// BidsSince counts each bidder's bids since the trigger last fired. A clock-aligned trigger yields processing-time
// windows.
func BidsSince(events Events, trigger model.Trigger) model.PCollection[model.KV[int64, int64]] {
	panes := model.WindowingStrategy{Windows: windowing.Global{}, Trigger: triggers.Repeatedly{Trigger: trigger}, Panes: model.Discarding}
	return transforms.Count(transforms.Window(transforms.Map(Bids(events), bidder), panes))
}

// withRetractingWindows applies a retracting windowing strategy, so that aggregations produce updating tables. A
// result is updated when the refresh trigger fires and when its window ends.
func withRetractingWindows(bids Events, windows model.WindowFn, refresh model.Trigger) Events {
	return transforms.Window(bids, model.WindowingStrategy{Windows: windows, Trigger: triggers.AfterWatermark{Early: refresh}, Panes: model.Retracting})
}

// LastBids returns a table with the last bid of each bidder for each auction, updated by the refresh trigger.
func LastBids(events Events, refresh model.Trigger) Events {
	type pair struct{ Bidder, Auction int64 }
	bids := transforms.KeyBy(withRetractingWindows(Bids(events), windowing.Global{}, refresh), func(bid nexmark.Event) pair { return pair{bid.Ref, bid.ID} })
	return transforms.Values(transforms.Reduce(bids, func(a, b nexmark.Event) nexmark.Event {
		if a.Time > b.Time || a.Time == b.Time && a.Price > b.Price {
			return a
		}
		return b
	}))
}

// TopBids returns a table with the ten highest bids for each auction, highest first, updated by the refresh trigger.
func TopBids(events Events, refresh model.Trigger) model.PCollection[model.KV[int64, []nexmark.Event]] {
	bids := transforms.KeyBy(withRetractingWindows(Bids(events), windowing.Global{}, refresh), id)
	return transforms.CombinePerKey(bids, transforms.Top(10, func(a, b nexmark.Event) int {
		return cmp.Or(cmp.Compare(a.Price, b.Price), cmp.Compare(b.Ref, a.Ref))
	}))
}
