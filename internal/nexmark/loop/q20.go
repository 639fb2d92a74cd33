package loop

import (
	"context"

	"github.com/millrace/millrace/testing/nexmark"
)

// q20SliceMillis is the length of a time slice of q20 in milliseconds.
const q20SliceMillis = 1_000

// A bid holds the bid fields that the joins need.
type bid struct{ auction, bidder, price, time int64 }

// A sliceEvents holds one worker's auctions and bids for one time slice.
type sliceEvents struct {
	auctions []nexmark.Event
	bids     []bid
}

// q20 looks up each bid's auction in a table. As in the pipeline, auctions never expire.
func q20(ctx context.Context, n int64, p int) nexmark.Result {
	result := nexmark.Result{Query: nexmark.Q20}
	items := map[int64]string{} // by auction
	forEachTimeSlice(ctx, n, p, q20SliceMillis, q20CollectEvents, func(parts []sliceEvents, _ int64) {
		for _, part := range parts {
			for _, a := range part.auctions {
				items[a.ID] = a.S1
			}
		}
		for _, part := range parts {
			for _, b := range part.bids {
				result.Add(nexmark.Row(0).Int(b.auction).Int(b.bidder).Int(b.price).Text(items[b.auction]), 1)
			}
		}
	})
	return result
}

func q20CollectEvents(from, to, step int64) sliceEvents {
	m := sliceEvents{bids: make([]bid, 0, (to-from+step)/step)}
	var e nexmark.Event
	for i := from; i < to; i += step {
		switch nexmark.At(i, &e); {
		case e.ID%5 != 0:
		case e.Kind == nexmark.Auction:
			m.auctions = append(m.auctions, e)
		case e.Kind == nexmark.Bid:
			m.bids = append(m.bids, bid{e.ID, e.Ref, e.Price, e.Time})
		}
	}
	return m
}
