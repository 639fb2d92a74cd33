package pipeline

import (
	"time"

	"github.com/millrace/millrace/examples/auctions"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/nexmark"
	"github.com/millrace/millrace/transforms"
)

// rowChecksum summarizes result rows by their count and the sum of their hashes.
type rowChecksum struct{ Count, Sum int64 }

func checksumOfRepeatedRow(n int64, row nexmark.Row) rowChecksum {
	var r nexmark.Result
	r.Add(row, n)
	return rowChecksum{r.Count, r.SumRows}
}

func checksumOfRow(row nexmark.Row) rowChecksum { return checksumOfRepeatedRow(1, row) }

// addRowsToTotals adds the count and hash of each result's rows to the totals, and subtracts them for a retraction. All
// queries share one sink type, so that the generic sink is compiled only once.
func addRowsToTotals[T any](t *totals, results model.PCollection[T], rowsOf func(T, model.Window) rowChecksum) {
	changes := transforms.MapElement(results, func(e model.Element[T]) rowChecksum { return rowsOf(e.Value, e.Window) })
	transforms.Write(changes, totalling[rowChecksum]{t, func(r *nexmark.Result, change *rowChecksum) {
		r.Count += change.Count
		r.SumRows += change.Sum
	}}, model.WithRetractions())
}

// The functions below map results to the columns that package nexmark specifies for each query.

const emptyRow = nexmark.Row(0)

func timestampMillis(t model.Timestamp) int64 { return int64(t) / 1000 }

func bidColumns(b nexmark.Event) nexmark.Row { return emptyRow.Int(b.ID).Int(b.Ref).Int(b.Price) }

func appendPriceRangeCounts(r nexmark.Row, c auctions.ByRank) nexmark.Row {
	return r.Int(c[0]).Int(c[1]).Int(c[2]).Int(c[3])
}

func appendTrafficColumns(r nexmark.Row, t auctions.Traffic, day model.Window) nexmark.Row {
	return appendPriceRangeCounts(appendPriceRangeCounts(appendPriceRangeCounts(r.Int(timestampMillis(day.Start)), t.Bids), t.Bidders), t.Auctions)
}

func wholeBidRows(b nexmark.Event, _ model.Window) rowChecksum {
	return checksumOfRow(bidColumns(b).Int(b.Time).Text(b.S2))
}

func auctionPriceRows(b nexmark.Event, _ model.Window) rowChecksum {
	return checksumOfRow(emptyRow.Int(b.ID).Int(b.Price))
}

func suggestionRows(s auctions.Suggestion, _ model.Window) rowChecksum {
	return checksumOfRow(emptyRow.Int(s.Auction).Text(s.Seller).Text(s.State))
}

func averagePriceRows(price model.KV[int64, float64], _ model.Window) rowChecksum {
	return checksumOfRow(emptyRow.Int(price.Key).Int(int64(price.Value)))
}

func sellerPriceRows(price model.KV[int64, int64], _ model.Window) rowChecksum {
	return checksumOfRow(emptyRow.Int(price.Key).Int(price.Value))
}

func highestBidRows(top []nexmark.Event, _ model.Window) rowChecksum {
	return checksumOfRow(bidColumns(top[0]))
}

func saleRows(s auctions.Sale, _ model.Window) rowChecksum {
	return checksumOfRow(emptyRow.Int(s.Auction).Int(s.Seller).Int(s.Buyer).Int(s.Price).Int(timestampMillis(s.Opened)))
}

func sessionRows(bids model.KV[int64, int64], w model.Window) rowChecksum {
	return checksumOfRow(emptyRow.Int(bids.Key).Int(bids.Value).Int(timestampMillis(w.Start)).Int(timestampMillis(w.End)))
}

func bidCountRows(bids model.KV[int64, int64], _ model.Window) rowChecksum {
	return checksumOfRepeatedRow(bids.Value, emptyRow.Int(bids.Key))
}

func namePriceRows(price model.KV[string, int64], _ model.Window) rowChecksum {
	return checksumOfRow(emptyRow.Text(price.Key).Int(price.Value))
}

func largeBidRows(l auctions.LargeBid, _ model.Window) rowChecksum {
	return checksumOfRow(emptyRow.Int(l.Bid.ID).Int(l.Bid.Ref).Int(l.Euros).Int(l.Bid.Time).Text(l.TimeOfDay).Text(l.Bid.S2).Int(l.Cs))
}

func dailyTrafficRows(t auctions.Traffic, day model.Window) rowChecksum {
	return checksumOfRow(appendTrafficColumns(emptyRow, t, day))
}

func channelTrafficRows(t model.KV[string, auctions.Traffic], day model.Window) rowChecksum {
	minute := time.UnixMilli(t.Value.Last).Truncate(time.Minute).UnixMilli()
	return checksumOfRow(appendTrafficColumns(emptyRow.Text(t.Key).Int(minute), t.Value, day))
}

func dailyPriceRows(kv model.KV[int64, auctions.Prices], day model.Window) rowChecksum {
	p := kv.Value
	return checksumOfRow(appendPriceRangeCounts(emptyRow.Int(kv.Key).Int(timestampMillis(day.Start)), p.Bids).Int(p.Lowest).Int(p.Highest).Int(p.Average()).Int(p.Sum))
}

func lastBidRows(b nexmark.Event, _ model.Window) rowChecksum {
	return checksumOfRow(bidColumns(b).Int(b.Time))
}

func topBidRows(top model.KV[int64, []nexmark.Event], _ model.Window) rowChecksum {
	var r nexmark.Result
	for i, b := range top.Value {
		r.Add(bidColumns(b).Int(int64(i+1)), 1)
	}
	return rowChecksum{r.Count, r.SumRows}
}

func offerRows(o auctions.Offer, _ model.Window) rowChecksum {
	return checksumOfRow(emptyRow.Int(o.Auction).Int(o.Buyer).Int(o.Price).Text(o.Item))
}

func referralRows(r auctions.Referral, _ model.Window) rowChecksum {
	return checksumOfRow(bidColumns(r.Bid).Text(r.Channel).Text(r.ChannelID))
}

func visitRows(v auctions.Visit, _ model.Window) rowChecksum {
	return checksumOfRow(bidColumns(v.Bid).Text(v.Channel).Text(v.Folders[0]).Text(v.Folders[1]).Text(v.Folders[2]))
}
