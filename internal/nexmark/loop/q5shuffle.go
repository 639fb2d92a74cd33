package loop

import (
	"context"
	"math"
	"slices"
	"sync"

	"github.com/millrace/millrace/testing/nexmark"
)

// shuffleBatchSize is the number of bids sent at once.
const shuffleBatchSize = 1024

// endOfInputWatermark is the watermark of a finished producer.
const endOfInputWatermark = math.MaxInt64

// timedAuctionID holds the bid fields that Q5 uses.
type timedAuctionID struct{ time, auction int64 }

// bidBatch carries bids from one producer to one key owner.
type bidBatch struct {
	producer  int
	watermark int64 // the producer has sent all its bids up to this time
	bids      []timedAuctionID
}

// batchPool recycles batch buffers.
type batchPool struct{ pool sync.Pool }

func (p *batchPool) get() []timedAuctionID {
	if b, ok := p.pool.Get().(*[shuffleBatchSize]timedAuctionID); ok {
		return b[:0]
	}
	return make([]timedAuctionID, 0, shuffleBatchSize)
}

func (p *batchPool) put(b []timedAuctionID) {
	p.pool.Put((*[shuffleBatchSize]timedAuctionID)(b[:shuffleBatchSize]))
}

// q5Shuffle sends each bid to the owner of its auction. Each owner finds its best auction per window, and the
// results are merged at the end.
func q5Shuffle(ctx context.Context, n int64, p int) nexmark.Result {
	var pool batchPool
	inboxes := make([]chan bidBatch, p)
	for j := range inboxes {
		inboxes[j] = make(chan bidBatch, 16)
	}
	go runParallel(p, func(k int) { sendBidsToOwners(ctx, n, k, inboxes, &pool) })

	found := make([]map[int64]hotItem, p)
	runParallel(p, func(j int) { found[j] = countShuffledBids(inboxes[j], p, &pool) })

	best := map[int64]hotItem{} // keyed by the last time slice of the window
	for _, windows := range found {
		for w, item := range windows {
			if item.ranksAbove(best[w]) {
				best[w] = item
			}
		}
	}
	result := nexmark.Result{Query: nexmark.Q5, Count: int64(len(best))}
	for _, item := range best {
		result.SumCount += item.bids
		result.SumAuction += item.auction
	}
	return result
}

// sendBidsToOwners sends worker k's share of the bids to their owners. It always sends a final batch to each owner, so
// that the owners terminate.
func sendBidsToOwners(ctx context.Context, n int64, k int, inboxes []chan bidBatch, pool *batchPool) {
	p := len(inboxes)
	buffers := make([][]timedAuctionID, p)
	for j := range buffers {
		buffers[j] = pool.get()
	}
	var e nexmark.Event
	for i := int64(k); i < n; i += int64(p) {
		nexmark.At(i, &e)
		if e.Kind != nexmark.Bid {
			continue
		}
		j := ownerOfAuction(e.ID, p)
		buffers[j] = append(buffers[j], timedAuctionID{e.Time, e.ID})
		if len(buffers[j]) == shuffleBatchSize {
			if ctx.Err() != nil {
				break
			}
			// The watermark is e.Time-1, because more events of the same millisecond may follow.
			inboxes[j] <- bidBatch{k, e.Time - 1, buffers[j]}
			buffers[j] = pool.get()
		}
	}
	for j := range buffers {
		inboxes[j] <- bidBatch{k, endOfInputWatermark, buffers[j]}
	}
}

// ownerOfAuction returns which of p workers counts the bids for the auction.
func ownerOfAuction(auction int64, p int) int {
	return int((uint64(auction) * 0x9E3779B97F4A7C15 >> 32) % uint64(p))
}

// countShuffledBids counts the received bids per window and auction. It returns the auction with the most bids in each
// window, keyed by the index of the window's last time slice.
func countShuffledBids(inbox <-chan bidBatch, p int, pool *batchPool) map[int64]hotItem {
	windows := map[int64]map[int64]int64{} // window -> auction -> bids
	best := map[int64]hotItem{}
	watermarks := make([]int64, p)
	for open := p; open > 0; {
		b := <-inbox
		for _, bid := range b.bids {
			s := bid.time / nexmark.Q5Period
			for w := s; w < s+slicesPerWindow; w++ {
				bids := windows[w]
				if bids == nil {
					bids = map[int64]int64{}
					windows[w] = bids
				}
				bids[bid.auction]++
			}
		}
		pool.put(b.bids)
		watermarks[b.producer] = b.watermark
		watermark := slices.Min(watermarks)
		for w, bids := range windows {
			if (w+1)*nexmark.Q5Period-1 <= watermark {
				best[w] = mostBidAuction(bids)
				delete(windows, w)
			}
		}
		if b.watermark == endOfInputWatermark {
			open--
		}
	}
	return best
}
