// Package auctions has questions about a stream of auctions, each answered by a short program. The
// questions are those of the Nexmark benchmark, and so are their numbers there. The stream is that of
// package testing/nexmark.
//
//	Bids           q0   what are the bids?
//	Watched        q2   what is bid for some auctions?
//	Suggestions    q3   which new offers are from my state?
//	AveragePrices  q4   what does a thing of each category cost on average?
//	SellerPrices   q6   what did the last ten things of each seller cost on average?
//	HighestBids    q7   what is the highest bid of each ten seconds?
//	Sales          q9   who has won each auction?
//	Archive        q10  which bids came in each minute? (as files)
//	BidsPerSession q11  how often does a bidder bid in one session?
//	BidsSince      q12  how often in ten seconds of processing time?
//	Named          q13  which bids are on things of a list?
//	LargeBids      q14  which bids are large, and at what time of day?
//	DailyTraffic   q15  how many bids, bidders and auctions has each day?
//	ChannelTraffic q16  how many has each channel?
//	DailyPrices    q17  what is bid for each auction on each day?
//	LastBids       q18  what has each bidder last bid for each auction?
//	TopBids        q19  what are the ten highest bids for each auction?
//	Offers         q20  what is each bid for?
//	Referrals      q21  what is the id of each bid's channel?
//	Visits         q22  which folders are in each bid's URL?
//
// Package testing/nexmark/pipeline has q1, q5 and q8. It runs all of them as a benchmark, and compares
// their results with those of naive programs.
//
// Leaders is q9 while the auctions are open, and AveragePrices can follow it: a table that changes with each
// higher bid. File tables.go has more answers that change, for events that are corrected.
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

func of(events Events, kind nexmark.Kind) Events {
	return transforms.Filter(events, func(e nexmark.Event) bool { return e.Kind == kind })
}

func id(e nexmark.Event) int64     { return e.ID }
func seller(e nexmark.Event) int64 { return e.Ref }

// Category returns the category of a thing.
func Category(auction int64) int64 { return auction % 5 }

// A Suggestion is a thing that is offered by somebody near.
type Suggestion struct {
	Auction       int64
	Seller, State string
}

// Suggestions returns the offers of the first category from three states. It finds the seller in a
// table that grows with each new person.
func Suggestions(events Events) model.PCollection[Suggestion] {
	offers := transforms.Filter(of(events, nexmark.Auction), func(e nexmark.Event) bool { return Category(e.ID) == 0 })
	all := transforms.JoinAsOf(transforms.KeyBy(offers, seller), transforms.KeyBy(of(events, nexmark.Person), id),
		func(_ int64, offer, seller nexmark.Event, _ bool) Suggestion {
			return Suggestion{offer.ID, seller.S1, seller.S2}
		})
	return transforms.Filter(all, near)
}

func near(s Suggestion) bool { return s.State == "OR" || s.State == "ID" || s.State == "CA" }

// Open is how long an auction takes bids.
const Open = 100 * time.Millisecond

// A Sale is the end of an auction that somebody has won.
type Sale struct {
	Auction, Seller, Buyer, Price int64
	Opened                        model.Timestamp
}

// Sales returns the sales, each as soon as its auction has ended. Of equal bids, the one with the
// lower buyer wins.
func Sales(events Events) model.PCollection[Sale] {
	return best(events, model.WindowingStrategy{Windows: wholeAuction{}})
}

// Leaders returns a table with the best bid of each auction so far. When an auction has ended, that is its sale.
func Leaders(events Events) model.PCollection[Sale] {
	return best(events, model.WindowingStrategy{Windows: wholeAuction{}, Trigger: triggers.Always{}, Panes: model.Retracting})
}

// A shortBid is what the joins need of a bid. A join keeps whole elements, so leave out in front of it what it
// does not need. Strings cost most, since Go's collector must look at them.
type shortBid struct{ Ref, Price int64 }

func bidByAuction(e nexmark.Event) model.KV[int64, shortBid] {
	return model.KVOf(e.ID, shortBid{e.Ref, e.Price})
}

// best returns the best bid of each auction, as often as the windows say.
func best(events Events, windows model.WindowingStrategy) model.PCollection[Sale] {
	type opening struct{ Ref, Time int64 }
	offers := transforms.Map(of(events, nexmark.Auction), func(e nexmark.Event) model.KV[int64, opening] { return model.KVOf(e.ID, opening{e.Ref, e.Time}) })
	bids := transforms.JoinWithin(offers, transforms.Map(of(events, nexmark.Bid), bidByAuction), transforms.Within{After: Open},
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

// wholeAuction has a window for each auction, from its beginning to its end.
type wholeAuction struct{}

func (wholeAuction) AssignElementWindows(dst []model.Window, bid model.KV[int64, Sale], _ model.Timestamp) []model.Window {
	opened := bid.Value.Opened
	return append(dst, model.Window{Start: opened, End: opened.Add(Open) + 1})
}

// AssignWindows is for elements without a look at them, and is not called.
func (wholeAuction) AssignWindows(dst []model.Window, _ model.Timestamp) []model.Window {
	return dst
}
func (wholeAuction) Validate() error { return nil }
func (wholeAuction) String() string  { return "whole auctions" }

// AveragePrices returns a table with the average price of each category. It changes with each sale, and follows
// sales that change themselves.
func AveragePrices(sales model.PCollection[Sale]) model.PCollection[model.KV[int64, float64]] {
	prices := transforms.Map(sales, func(s Sale) model.KV[int64, int64] { return model.KVOf(Category(s.Auction), s.Price) })
	always := transforms.Window(prices, model.WindowingStrategy{Windows: windowing.Global{}, Trigger: triggers.Always{}, Panes: model.Retracting})
	return transforms.CombinePerKey(always, transforms.Mean)
}

// SellerPrices returns, with each sale, the average price of the seller's last ten.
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

// HighestBids returns the highest bid of each ten seconds. It follows bids that are corrected.
func HighestBids(events Events) model.PCollection[[]nexmark.Event] {
	bids := transforms.Window(of(events, nexmark.Bid), model.WindowingStrategy{Windows: windowing.Fixed{Size: 10 * time.Second}, Panes: model.Retracting})
	return transforms.CombineGlobally(bids, transforms.Top(1, func(a, b nexmark.Event) int {
		return cmp.Or(cmp.Compare(a.Price, b.Price), cmp.Compare(b.ID, a.ID), cmp.Compare(b.Ref, a.Ref))
	}))
}

// Named returns the prices that are bid for the things in names, with their names.
func Named(events Events, names model.PCollection[model.KV[int64, string]]) model.PCollection[model.KV[string, int64]] {
	return transforms.DoWith(of(events, nexmark.Bid), transforms.AsMap(names), func(_ context.Context, e model.Element[nexmark.Event], names transforms.MapView[int64, string], out transforms.Output[model.KV[string, int64]]) error {
		if name, ok := names.Get(e.Value.ID); ok {
			out.Emit(model.KVOf(name, e.Value.Price))
		}
		return nil
	})
}

// An Offer is a bid with what it is for.
type Offer struct {
	Auction, Buyer, Price int64
	Item                  string
}

// Offers returns the bids for things of the first category.
func Offers(events Events) model.PCollection[Offer] {
	first := func(e nexmark.Event) bool { return Category(e.ID) == 0 }
	bids := transforms.Map(transforms.Filter(of(events, nexmark.Bid), first), bidByAuction)
	items := transforms.Map(transforms.Filter(of(events, nexmark.Auction), first), func(e nexmark.Event) model.KV[int64, string] { return model.KVOf(e.ID, e.S1) })
	return transforms.JoinAsOf(bids, items, func(auction int64, bid shortBid, item string, _ bool) Offer {
		return Offer{auction, bid.Ref, bid.Price, item}
	})
}
