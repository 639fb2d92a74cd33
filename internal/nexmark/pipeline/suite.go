package pipeline

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/examples/auctions"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/nexmark"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
)

// periodicUpdateTrigger triggers updates of the Q15 to Q19 tables, and q12Trigger triggers Q12's results. Tests
// replace them with triggers that need no clock.
var (
	periodicUpdateTrigger model.Trigger = triggers.AfterProcessingTime{Align: 2 * time.Second}
	q12Trigger            model.Trigger = triggers.AfterProcessingTime{Align: 10 * time.Second}
)

// queryBuilders holds the queries that package auctions implements. Each function adds a query to the pipeline, and adds
// the query's result rows to the totals.
var queryBuilders = map[nexmark.Query]func(auctions.Events, *totals){
	nexmark.Q0: func(e auctions.Events, t *totals) { addRowsToTotals(t, auctions.Bids(e), wholeBidRows) },
	nexmark.Q2: func(e auctions.Events, t *totals) { addRowsToTotals(t, auctions.Watched(e), auctionPriceRows) },
	nexmark.Q3: func(e auctions.Events, t *totals) { addRowsToTotals(t, auctions.Suggestions(e), suggestionRows) },
	nexmark.Q4: func(e auctions.Events, t *totals) {
		addRowsToTotals(t, auctions.AveragePrices(auctions.Sales(e)), averagePriceRows)
	},
	nexmark.Q6:  func(e auctions.Events, t *totals) { addRowsToTotals(t, auctions.SellerPrices(e), sellerPriceRows) },
	nexmark.Q7:  func(e auctions.Events, t *totals) { addRowsToTotals(t, auctions.HighestBids(e), highestBidRows) },
	nexmark.Q9:  func(e auctions.Events, t *totals) { addRowsToTotals(t, auctions.Sales(e), saleRows) },
	nexmark.Q10: func(e auctions.Events, t *totals) { auctions.Archive(e, t.outputDir) },
	nexmark.Q11: func(e auctions.Events, t *totals) { addRowsToTotals(t, auctions.BidsPerSession(e), sessionRows) },
	nexmark.Q12: func(e auctions.Events, t *totals) {
		addRowsToTotals(t, auctions.BidsSince(e, q12Trigger), bidCountRows)
	},
	nexmark.Q13: func(e auctions.Events, t *totals) { addRowsToTotals(t, lookUpAuctionNames(e), namePriceRows) },
	nexmark.Q14: func(e auctions.Events, t *totals) { addRowsToTotals(t, auctions.LargeBids(e), largeBidRows) },
	nexmark.Q15: func(e auctions.Events, t *totals) {
		addRowsToTotals(t, auctions.DailyTraffic(e, periodicUpdateTrigger), dailyTrafficRows)
	},
	nexmark.Q16: func(e auctions.Events, t *totals) {
		addRowsToTotals(t, auctions.ChannelTraffic(e, periodicUpdateTrigger), channelTrafficRows)
	},
	nexmark.Q17: func(e auctions.Events, t *totals) {
		addRowsToTotals(t, auctions.DailyPrices(e, periodicUpdateTrigger), dailyPriceRows)
	},
	nexmark.Q18: func(e auctions.Events, t *totals) {
		addRowsToTotals(t, auctions.LastBids(e, periodicUpdateTrigger), lastBidRows)
	},
	nexmark.Q19: func(e auctions.Events, t *totals) {
		addRowsToTotals(t, auctions.TopBids(e, periodicUpdateTrigger), topBidRows)
	},
	nexmark.Q20: func(e auctions.Events, t *totals) { addRowsToTotals(t, auctions.Offers(e), offerRows) },
	nexmark.Q21: func(e auctions.Events, t *totals) { addRowsToTotals(t, auctions.Referrals(e), referralRows) },
	nexmark.Q22: func(e auctions.Events, t *totals) { addRowsToTotals(t, auctions.Visits(e), visitRows) },
}

// lookUpAuctionNames implements Q13. Auction IDs grow without bound, so they are reduced modulo the side input's size.
func lookUpAuctionNames(events auctions.Events) model.PCollection[model.KV[string, int64]] {
	names := make([]model.KV[int64, string], nexmark.Q13Names)
	for n := range names {
		names[n] = model.KVOf(int64(n), fmt.Sprint("thing ", n))
	}
	listed := transforms.Map(events, func(e nexmark.Event) nexmark.Event {
		e.ID %= nexmark.Q13Names
		return e
	})
	return auctions.Named(listed, transforms.CreateList(events.Pipeline(), names))
}
