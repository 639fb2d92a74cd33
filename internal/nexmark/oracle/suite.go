package oracle

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/testing/nexmark"
)

// An emitRowFunc receives the columns of a query's result row, each an int64 or a string.
type emitRowFunc func(columns ...any)

// referenceQueries holds the reference implementations of the queries whose results are compared as hashed rows.
var referenceQueries = map[nexmark.Query]func(eventStream, emitRowFunc){
	nexmark.Q0: q0, nexmark.Q2: q2, nexmark.Q3: q3, nexmark.Q4: q4, nexmark.Q6: q6,
	nexmark.Q7: q7, nexmark.Q9: q9, nexmark.Q10: q10, nexmark.Q11: q11, nexmark.Q12: q12,
	nexmark.Q13: q13, nexmark.Q14: q14, nexmark.Q15: q15, nexmark.Q16: q16, nexmark.Q17: q17,
	nexmark.Q18: q18, nexmark.Q19: q19, nexmark.Q20: q20, nexmark.Q21: q21, nexmark.Q22: q22,
}

func checksumResultRows(q nexmark.Query, s eventStream) nexmark.Result {
	result := nexmark.Result{Query: q}
	referenceQueries[q](s, func(columns ...any) {
		var row nexmark.Row
		for _, c := range columns {
			if text, ok := c.(string); ok {
				row = row.Text(text)
			} else {
				row = row.Int(c.(int64))
			}
		}
		result.Add(row, 1)
	})
	return result
}

const second, minute, hour, day = 1000, 60 * 1000, 60 * 60 * 1000, 24 * 60 * 60 * 1000

func q0(s eventStream, emit emitRowFunc) {
	for b := range s.eventsOfKind(nexmark.Bid) {
		emit(b.ID, b.Ref, b.Price, b.Time, b.S2)
	}
}

func q2(s eventStream, emit emitRowFunc) {
	for b := range s.eventsOfKind(nexmark.Bid) {
		if b.ID%123 == 0 {
			emit(b.ID, b.Price)
		}
	}
}

func q3(s eventStream, emit emitRowFunc) {
	persons := s.eventsByID(nexmark.Person)
	for a := range s.eventsOfKind(nexmark.Auction) {
		if p := persons[a.Ref]; a.ID%5 == 0 && slices.Contains([]string{"OR", "ID", "CA"}, p.S2) {
			emit(a.ID, p.S1, p.S2)
		}
	}
}

type sale struct{ auction, seller, bidder, price, auctionStartTime int64 }

// computeSales returns the sales in auction order.
func computeSales(s eventStream) (list []sale) {
	bids := bidsBy(s, func(b nexmark.Event) int64 { return b.ID })
	for a := range s.eventsOfKind(nexmark.Auction) {
		valid := slices.DeleteFunc(bids[a.ID], func(b bid) bool { return b.time < a.Time || b.time > a.Time+100 })
		if len(valid) > 0 {
			best := slices.MinFunc(valid, compareBidsHighestFirst)
			list = append(list, sale{a.ID, a.Ref, best.bidder, best.price, a.Time})
		}
	}
	return list
}

func q4(s eventStream, emit emitRowFunc) {
	prices := map[int64][]int64{}
	for _, sale := range computeSales(s) {
		prices[sale.auction%5] = append(prices[sale.auction%5], sale.price)
	}
	for category, all := range prices {
		emit(category, sum(all)/lenInt64(all))
	}
}

func q6(s eventStream, emit emitRowFunc) {
	prices := map[int64][]int64{}
	for _, sale := range computeSales(s) {
		all := append(prices[sale.seller], sale.price)
		prices[sale.seller] = all
		last := all[max(0, len(all)-10):]
		emit(sale.seller, sum(last)/lenInt64(last))
	}
}

func q7(s eventStream, emit emitRowFunc) {
	for _, bids := range bidsBy(s, func(b nexmark.Event) int64 { return b.Time / (10 * second) }) {
		b := slices.MinFunc(bids, compareBidsHighestFirst)
		emit(b.auction, b.bidder, b.price)
	}
}

func q9(s eventStream, emit emitRowFunc) {
	for _, sale := range computeSales(s) {
		emit(sale.auction, sale.seller, sale.bidder, sale.price, sale.auctionStartTime)
	}
}

func q10(s eventStream, emit emitRowFunc) {
	for b := range s.eventsOfKind(nexmark.Bid) {
		emit(time.UnixMilli(b.Time).UTC().Format("day=2006-01-02/minute=15-04"), fmt.Sprintf("%d,%d,%d,%d,%s", b.ID, b.Ref, b.Price, b.Time, b.S2))
	}
}

func q11(s eventStream, emit emitRowFunc) {
	for bidder, bids := range bidsBy(s, func(b nexmark.Event) int64 { return b.Ref }) {
		first := 0
		for i, b := range bids {
			if end := b.time + 10*second; i == len(bids)-1 || bids[i+1].time >= end {
				emit(bidder, lenInt64(bids[first:i+1]), bids[first].time, end)
				first = i + 1
			}
		}
	}
}

func q12(s eventStream, emit emitRowFunc) {
	for b := range s.eventsOfKind(nexmark.Bid) {
		emit(b.Ref)
	}
}

func q13(s eventStream, emit emitRowFunc) {
	for b := range s.eventsOfKind(nexmark.Bid) {
		emit(fmt.Sprintf("thing %d", b.ID%10_000), b.Price)
	}
}

func q14(s eventStream, emit emitRowFunc) {
	const hours = "nnnnnnnodddddddddddonnnn"
	names := map[byte]string{'n': "night", 'd': "day", 'o': "other"}
	for b := range s.eventsOfKind(nexmark.Bid) {
		if price := b.Price * 908 / 1000; 1_000_000 < price && price < 50_000_000 {
			cs := len(b.S2) - len(strings.ReplaceAll(b.S2, "c", ""))
			emit(b.ID, b.Ref, price, b.Time, names[hours[b.Time%day/hour]], b.S2, int64(cs))
		}
	}
}

// countByPriceRange calls the count function on all bids, and then on the bids in each price range: low, medium and
// high.
func countByPriceRange(bids []bid, count func([]bid) int64) []any {
	between := func(from, to int64) []bid {
		return slices.DeleteFunc(slices.Clone(bids), func(b bid) bool { return b.price < from || b.price >= to })
	}
	return []any{count(bids), count(between(0, 10_000)), count(between(10_000, 1_000_000)), count(between(1_000_000, 1<<62))}
}

// dailyBidStats returns the columns of Q15 for the bids of one day.
func dailyBidStats(bids []bid) []any {
	bidders := func(bids []bid) int64 {
		return countDistinct(bidFieldValues(bids, func(b bid) int64 { return b.bidder }))
	}
	auctions := func(bids []bid) int64 {
		return countDistinct(bidFieldValues(bids, func(b bid) int64 { return b.auction }))
	}
	return slices.Concat([]any{bids[0].time / day * day}, countByPriceRange(bids, lenInt64), countByPriceRange(bids, bidders), countByPriceRange(bids, auctions))
}

func q15(s eventStream, emit emitRowFunc) {
	for _, bids := range bidsBy(s, func(b nexmark.Event) int64 { return b.Time / day }) {
		emit(dailyBidStats(bids)...)
	}
}

func q16(s eventStream, emit emitRowFunc) {
	type key struct {
		channel string
		day     int64
	}
	for k, bids := range bidsBy(s, func(b nexmark.Event) key {
		channel, _ := nexmark.Referrer(&b)
		return key{channel, b.Time / day}
	}) {
		emit(append([]any{k.channel, bids[len(bids)-1].time / minute * minute}, dailyBidStats(bids)...)...)
	}
}

func q17(s eventStream, emit emitRowFunc) {
	for k, bids := range bidsBy(s, func(b nexmark.Event) [2]int64 { return [2]int64{b.ID, b.Time / day * day} }) {
		prices := bidFieldValues(bids, func(b bid) int64 { return b.price })
		emit(slices.Concat([]any{k[0], k[1]}, countByPriceRange(bids, lenInt64),
			[]any{slices.Min(prices), slices.Max(prices), sum(prices) / lenInt64(prices), sum(prices)})...)
	}
}

func q18(s eventStream, emit emitRowFunc) {
	for _, bids := range bidsBy(s, func(b nexmark.Event) [2]int64 { return [2]int64{b.ID, b.Ref} }) {
		b := slices.MaxFunc(bids, func(a, b bid) int { return cmp.Or(cmp.Compare(a.time, b.time), cmp.Compare(a.price, b.price)) })
		emit(b.auction, b.bidder, b.price, b.time)
	}
}

func q19(s eventStream, emit emitRowFunc) {
	for _, bids := range bidsBy(s, func(b nexmark.Event) int64 { return b.ID }) {
		slices.SortFunc(bids, compareBidsHighestFirst)
		for i, b := range bids[:min(10, len(bids))] {
			emit(b.auction, b.bidder, b.price, int64(i+1))
		}
	}
}

func q20(s eventStream, emit emitRowFunc) {
	auctions := s.eventsByID(nexmark.Auction)
	for b := range s.eventsOfKind(nexmark.Bid) {
		if b.ID%5 == 0 {
			emit(b.ID, b.Ref, b.Price, auctions[b.ID].S1)
		}
	}
}

func q21(s eventStream, emit emitRowFunc) {
	known := map[string]string{"apple": "0", "google": "1", "facebook": "2", "baidu": "3"}
	parameter := regexp.MustCompile(`&channel_id=([^&]*)`)
	for b := range s.eventsOfKind(nexmark.Bid) {
		channel, url := nexmark.Referrer(&b)
		if id, ok := known[strings.ToLower(channel)]; ok {
			emit(b.ID, b.Ref, b.Price, channel, id)
		} else if match := parameter.FindStringSubmatch(url); match != nil {
			emit(b.ID, b.Ref, b.Price, channel, match[1])
		}
	}
}

func q22(s eventStream, emit emitRowFunc) {
	for b := range s.eventsOfKind(nexmark.Bid) {
		channel, url := nexmark.Referrer(&b)
		parts := strings.Split(url, "/")
		emit(b.ID, b.Ref, b.Price, channel, parts[3], parts[4], parts[5])
	}
}
