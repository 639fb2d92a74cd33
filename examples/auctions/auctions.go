// Package auctions implements queries of the Nexmark benchmark as short pipelines over the auction stream of package
// testing/nexmark.
//
//	Bids           q0   all bids
//	Watched        q2   bids for selected auctions
//	Suggestions    q3   new auctions from selected states
//	AveragePrices  q4   average sale price by category
//	SellerPrices   q6   average price of each seller's last ten sales
//	HighestBids    q7   highest bid in each ten-second window
//	Sales          q9   winner of each auction
//	Archive        q10  bids written to files by minute
//	BidsPerSession q11  bids per bidder and session
//	BidsSince      q12  bids per bidder in ten seconds of processing time
//	Named          q13  bids joined with a side input
//	LargeBids      q14  large bids and their time of day
//	DailyTraffic   q15  bids, bidders and auctions per day
//	ChannelTraffic q16  bids, bidders and auctions per channel
//	DailyPrices    q17  bid prices per auction and day
//	LastBids       q18  last bid per bidder and auction
//	TopBids        q19  ten highest bids per auction
//	Offers         q20  bids joined with their auctions
//	Referrals      q21  channel ID of each bid
//	Visits         q22  path segments of each bid's URL
//
// Package internal/nexmark/pipeline implements q1, q5 and q8, benchmarks all queries, and compares their results with
// naive implementations.
//
// Leaders is an incremental form of q9: a table that is updated by each higher bid and can be passed to
// AveragePrices. The file tables.go has variants of other queries that accept retractions.
package auctions

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/testing/nexmark"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// Events are persons, auctions and bids.
type Events = model.PCollection[nexmark.Event]

func eventsOfKind(events Events, kind nexmark.Kind) Events {
	return transforms.Filter(events, func(e nexmark.Event) bool { return e.Kind == kind })
}

func id(e nexmark.Event) int64     { return e.ID }
func seller(e nexmark.Event) int64 { return e.Ref }

// Category returns the category of an auction's item.
func Category(auction int64) int64 { return auction % 5 }

// A Suggestion is an auction by a seller from a selected state.
type Suggestion struct {
	Auction       int64
	Seller, State string
}

// Suggestions returns the auctions in category 0 whose sellers are in one of three states. It looks up each seller
// with an as-of join against all persons seen so far.
func Suggestions(events Events) model.PCollection[Suggestion] {
	offers := transforms.Filter(eventsOfKind(events, nexmark.Auction), func(e nexmark.Event) bool { return Category(e.ID) == 0 })
	all := transforms.JoinAsOf(transforms.KeyBy(offers, seller), transforms.KeyBy(eventsOfKind(events, nexmark.Person), id),
		func(_ int64, offer, seller nexmark.Event, _ bool) Suggestion {
			return Suggestion{offer.ID, seller.S1, seller.S2}
		})
	return transforms.Filter(all, isInSelectedState)
}

func isInSelectedState(s Suggestion) bool {
	return s.State == "OR" || s.State == "ID" || s.State == "CA"
}

// Open is how long an auction accepts bids.
const Open = 100 * time.Millisecond

// A Sale is the winning bid of an auction.
type Sale struct {
	Auction, Seller, Buyer, Price int64
	Opened                        model.Timestamp
}

// Sales emits the winning bid of each auction when the auction closes. Ties go to the lower buyer ID.
func Sales(events Events) model.PCollection[Sale] {
	return bestBidPerAuction(events, model.WindowingStrategy{Windows: wholeAuction{}})
}

// Leaders returns a table with the best bid so far for each auction. Once an auction has closed, its row is the
// sale.
func Leaders(events Events) model.PCollection[Sale] {
	return bestBidPerAuction(events, model.WindowingStrategy{Windows: wholeAuction{}, Trigger: triggers.Always{}, Panes: model.Retracting})
}

// A shortBid holds the bid fields that the joins need. A join stores whole elements, so drop unused fields upstream.
// Strings cost the most, because the garbage collector must scan them.
type shortBid struct{ Ref, Price int64 }

// bidByAuction is a FilterMap function, which avoids copying the large Event as a Filter and a Map would.
func bidByAuction(e *nexmark.Event, bid *model.KV[int64, shortBid]) bool {
	bid.Key, bid.Value = e.ID, shortBid{e.Ref, e.Price}
	return e.Kind == nexmark.Bid
}

// bestBidPerAuction returns the best bid of each auction. The windowing strategy determines when results are emitted.
func bestBidPerAuction(events Events, windows model.WindowingStrategy) model.PCollection[Sale] {
	type opening struct{ Ref, Time int64 }
	offers := transforms.FilterMap(events, func(e *nexmark.Event, offer *model.KV[int64, opening]) bool {
		offer.Key, offer.Value = e.ID, opening{e.Ref, e.Time}
		return e.Kind == nexmark.Auction
	})
	bids := transforms.JoinWithin(offers, transforms.FilterMap(events, bidByAuction), transforms.Within{After: Open},
		func(auction int64, offer opening, bid shortBid) model.KV[int64, Sale] {
			return model.KVOf(auction, Sale{auction, offer.Ref, bid.Ref, bid.Price, model.Timestamp(offer.Time * 1000)})
		})
	return transforms.Values(transforms.Reduce(transforms.Window(bids, windows), func(a, b Sale) Sale {
		if a.Price > b.Price || a.Price == b.Price && a.Buyer <= b.Buyer {
			return a
		}
		return b
	}))
}

// wholeAuction is a WindowFn that assigns each bid to a window spanning its auction.
type wholeAuction struct{}

func (wholeAuction) AssignElementWindows(dst []model.Window, bid model.KV[int64, Sale], _ model.Timestamp) []model.Window {
	opened := bid.Value.Opened
	return append(dst, model.Window{Start: opened, End: opened.Add(Open) + 1})
}

// AssignWindows is required by model.WindowFn, but AssignElementWindows is called instead.
func (wholeAuction) AssignWindows(dst []model.Window, _ model.Timestamp) []model.Window {
	return dst
}
func (wholeAuction) Validate() error { return nil }
func (wholeAuction) String() string  { return "whole auctions" }

// AveragePrices returns a table with the average sale price of each category. It is updated by each sale, and
// supports retracted sales.
func AveragePrices(sales model.PCollection[Sale]) model.PCollection[model.KV[int64, float64]] {
	prices := transforms.Map(sales, func(s Sale) model.KV[int64, int64] { return model.KVOf(Category(s.Auction), s.Price) })
	windowed := transforms.Window(prices, model.WindowingStrategy{Windows: windowing.Global{}, Trigger: triggers.Always{}, Panes: model.Retracting})
	return transforms.CombinePerKey(windowed, transforms.Mean)
}

// SellerPrices emits, for each sale, the average price of the seller's last ten sales.
func SellerPrices(events Events) model.PCollection[model.KV[int64, int64]] {
	sales := transforms.Window(Sales(events), model.WindowingStrategy{Windows: windowing.Global{}})
	inOrder := transforms.OrderByTime(transforms.KeyBy(sales, func(s Sale) int64 { return s.Seller }), func(a, b Sale) int { return cmp.Compare(a.Auction, b.Auction) })
	last := state.NewValue[[]int64]("last ten")
	return transforms.DoKeyed(inOrder, []state.Cell{last}, func(_ context.Context, e *transforms.Keyed[int64, Sale], out transforms.Output[model.KV[int64, int64]]) error {
		prices := append(slices.Clone(last.Get(e)), e.Value.Price)
		prices = prices[max(0, len(prices)-10):]
		last.Set(e, prices)
		sum := int64(0)
		for _, p := range prices {
			sum += p
		}
		out.Emit(model.KVOf(e.Key, sum/int64(len(prices))))
		return nil
	})
}

// HighestBids returns the highest bid in each ten-second window. It supports retracted bids.
func HighestBids(events Events) model.PCollection[[]nexmark.Event] {
	bids := transforms.Window(eventsOfKind(events, nexmark.Bid), model.WindowingStrategy{Windows: windowing.Fixed{Size: 10 * time.Second}, Panes: model.Retracting})
	return transforms.CombineGlobally(bids, transforms.Top(1, func(a, b nexmark.Event) int {
		return cmp.Or(cmp.Compare(a.Price, b.Price), cmp.Compare(b.ID, a.ID), cmp.Compare(b.Ref, a.Ref))
	}))
}

// Named returns the name and price for each bid whose auction is in the side input names.
func Named(events Events, names model.PCollection[model.KV[int64, string]]) model.PCollection[model.KV[string, int64]] {
	return transforms.DoWith(eventsOfKind(events, nexmark.Bid), transforms.AsMap(names), func(_ context.Context, e model.Element[nexmark.Event], names transforms.MapView[int64, string], out transforms.Output[model.KV[string, int64]]) error {
		if name, ok := names.Get(e.Value.ID); ok {
			out.Emit(model.KVOf(name, e.Value.Price))
		}
		return nil
	})
}

// An Offer is a bid joined with its auction's item.
type Offer struct {
	Auction, Buyer, Price int64
	Item                  string
}

// Offers returns the bids for items in category 0.
func Offers(events Events) model.PCollection[Offer] {
	bids := transforms.FilterMap(events, func(e *nexmark.Event, bid *model.KV[int64, shortBid]) bool {
		return bidByAuction(e, bid) && Category(e.ID) == 0
	})
	items := transforms.FilterMap(events, func(e *nexmark.Event, item *model.KV[int64, string]) bool {
		if e.Kind != nexmark.Auction || Category(e.ID) != 0 {
			return false
		}
		item.Key, item.Value = e.ID, e.S1
		return true
	})
	return transforms.JoinAsOf(bids, items, func(auction int64, bid shortBid, item string, _ bool) Offer {
		return Offer{auction, bid.Ref, bid.Price, item}
	})
}
