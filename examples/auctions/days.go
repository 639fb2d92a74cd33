package auctions

import (
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/nexmark"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

var days = windowing.Fixed{Size: 24 * time.Hour}

// ByRank holds four counts: all bids, and bids with a low, medium or high price.
type ByRank [4]int64

// priceRangeSet is a bit set of price ranges. Bit i selects count i of a ByRank.
type priceRangeSet uint8

// priceRangesOf returns the price ranges in which a bid is counted: all prices, and its own low, medium or high range.
func priceRangesOf(bid nexmark.Event) priceRangeSet {
	switch {
	case bid.Price < 10_000:
		return 0b0011
	case bid.Price < 1_000_000:
		return 0b0101
	}
	return 0b1001
}

func (c ByRank) incrementCounts(r priceRangeSet) ByRank {
	for i := range c {
		c[i] += int64(r >> i & 1)
	}
	return c
}

func (c ByRank) addCounts(d ByRank) ByRank {
	for i := range c {
		c[i] += d[i]
	}
	return c
}

// Prices summarizes the prices of bids.
type Prices struct {
	Bids                 ByRank
	Lowest, Highest, Sum int64
}

// Average returns the average price, rounded down.
func (p Prices) Average() int64 { return p.Sum / p.Bids[0] }

// DailyPrices returns a table with the prices of each auction on each day, updated by the refresh trigger.
func DailyPrices(events Events, refresh model.Trigger) model.PCollection[model.KV[int64, Prices]] {
	prices := transforms.Map(withRetractingWindows(Bids(events), days, refresh), func(bid nexmark.Event) model.KV[int64, Prices] {
		return model.KVOf(bid.ID, Prices{ByRank{}.incrementCounts(priceRangesOf(bid)), bid.Price, bid.Price, bid.Price})
	})
	return transforms.Reduce(prices, func(a, b Prices) Prices {
		return Prices{a.Bids.addCounts(b.Bids), min(a.Lowest, b.Lowest), max(a.Highest, b.Highest), a.Sum + b.Sum}
	})
}

// Traffic counts bids, and their distinct bidders and auctions.
type Traffic struct {
	Bids, Bidders, Auctions ByRank
	Last                    int64 // the time of the last bid
}

// DailyTraffic returns a table with the traffic of each day, updated by the refresh trigger.
func DailyTraffic(events Events, refresh model.Trigger) model.PCollection[Traffic] {
	return transforms.Values(trafficBy(events, refresh, func(nexmark.Event) string { return "" }))
}

// ChannelTraffic returns a table with the traffic of each channel on each day, updated by the refresh trigger.
func ChannelTraffic(events Events, refresh model.Trigger) model.PCollection[model.KV[string, Traffic]] {
	return trafficBy(events, refresh, func(bid nexmark.Event) string {
		channel, _ := nexmark.Referrer(&bid)
		return channel
	})
}

func trafficBy(events Events, refresh model.Trigger, key func(nexmark.Event) string) model.PCollection[model.KV[string, Traffic]] {
	bids := transforms.KeyBy(withRetractingWindows(Bids(events), days, refresh), key)
	return transforms.CombinePerKey(bids, func() model.Combiner[nexmark.Event, trafficAccumulator, Traffic] { return tallying{} })
}

// tallying is the combiner that computes Traffic.
type tallying struct{}

// A trafficAccumulator is the accumulator for Traffic. Its maps hold the price ranges in which each ID was counted.
type trafficAccumulator struct {
	Traffic           Traffic
	Bidders, Auctions map[int64]priceRangeSet
}

func (tallying) New() trafficAccumulator { return trafficAccumulator{} }

func (tallying) Add(t trafficAccumulator, bid nexmark.Event) trafficAccumulator {
	r := priceRangesOf(bid)
	t.Traffic.Bids = t.Traffic.Bids.incrementCounts(r)
	t.Traffic.Last = max(t.Traffic.Last, bid.Time)
	countDistinctID(&t.Traffic.Bidders, &t.Bidders, bid.Ref, r)
	countDistinctID(&t.Traffic.Auctions, &t.Auctions, bid.ID, r)
	return t
}

func (tallying) Merge(t, other trafficAccumulator) trafficAccumulator {
	t.Traffic.Bids = t.Traffic.Bids.addCounts(other.Traffic.Bids)
	t.Traffic.Last = max(t.Traffic.Last, other.Traffic.Last)
	for bidder, r := range other.Bidders {
		countDistinctID(&t.Traffic.Bidders, &t.Bidders, bidder, r)
	}
	for auction, r := range other.Auctions {
		countDistinctID(&t.Traffic.Auctions, &t.Auctions, auction, r)
	}
	return t
}

func (tallying) Result(t trafficAccumulator) Traffic { return t.Traffic }

// countDistinctID counts a distinct ID: it increments the count of each price range in r in which id has not been seen yet.
func countDistinctID(counts *ByRank, seen *map[int64]priceRangeSet, id int64, r priceRangeSet) {
	previous := (*seen)[id]
	if r&^previous == 0 {
		return
	}
	if *seen == nil {
		*seen = map[int64]priceRangeSet{}
	}
	(*seen)[id] = previous | r
	*counts = counts.incrementCounts(r &^ previous)
}
