package loop

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/millrace/millrace/testing/nexmark"
)

// The auction duration and the length of a time slice in forEachSale, in milliseconds.
const (
	auctionDurationMillis = 100
	salesSliceMillis      = 1_000
)

// A sale is an auction with its best bid so far. The price is 0 until the first bid.
type sale struct{ auction, seller, bidder, price, auctionStartTime int64 }

func q9(ctx context.Context, n int64, p int) nexmark.Result {
	result := nexmark.Result{Query: nexmark.Q9}
	forEachSale(ctx, n, p, func(s *sale) {
		result.Add(nexmark.Row(0).Int(s.auction).Int(s.seller).Int(s.bidder).Int(s.price).Int(s.auctionStartTime), 1)
	})
	return result
}

// q6 extends q9 with per-seller state. As in the pipeline, that state never expires.
func q6(ctx context.Context, n int64, p int) nexmark.Result {
	result := nexmark.Result{Query: nexmark.Q6}
	lastTen := map[int64][]int64{} // prices, by seller
	forEachSale(ctx, n, p, func(s *sale) {
		prices := append(lastTen[s.seller], s.price)
		prices = prices[max(0, len(prices)-10):]
		lastTen[s.seller] = prices
		sum := int64(0)
		for _, price := range prices {
			sum += price
		}
		result.Add(nexmark.Row(0).Int(s.seller).Int(sum/int64(len(prices))), 1)
	})
	return result
}

// forEachSale emits the sales in order of auction start.
func forEachSale(ctx context.Context, n int64, p int, emit func(*sale)) {
	var inOrder []*sale
	open := map[int64]*sale{} // the sales of the inOrder slice, keyed by auction ID
	closeBefore := func(end int64) {
		for ; len(inOrder) > 0 && inOrder[0].auctionStartTime+auctionDurationMillis < end; inOrder = inOrder[1:] {
			delete(open, inOrder[0].auction)
			if inOrder[0].price > 0 {
				emit(inOrder[0])
			}
		}
	}
	forEachTimeSlice(ctx, n, p, salesSliceMillis, collectSaleEvents, func(parts []sliceEvents, end int64) {
		old := len(inOrder)
		for _, part := range parts {
			for _, a := range part.auctions {
				s := &sale{auction: a.ID, seller: a.Ref, auctionStartTime: a.Time}
				open[a.ID], inOrder = s, append(inOrder, s)
			}
		}
		slices.SortFunc(inOrder[old:], func(a, b *sale) int { return cmp.Compare(a.auction, b.auction) })
		for _, part := range parts {
			for _, b := range part.bids {
				s := open[b.auction]
				if s != nil && b.time <= s.auctionStartTime+auctionDurationMillis && (b.price > s.price || b.price == s.price && b.bidder < s.bidder) {
					s.bidder, s.price = b.bidder, b.price
				}
			}
		}
		closeBefore(end)
	})
	closeBefore(math.MaxInt64)
}

func collectSaleEvents(from, to, step int64) sliceEvents {
	m := sliceEvents{bids: make([]bid, 0, (to-from+step)/step)}
	var e nexmark.Event
	for i := from; i < to; i += step {
		switch nexmark.At(i, &e); e.Kind {
		case nexmark.Auction:
			m.auctions = append(m.auctions, e)
		case nexmark.Bid:
			m.bids = append(m.bids, bid{e.ID, e.Ref, e.Price, e.Time})
		}
	}
	return m
}
