package auctions

import (
	"cmp"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/nexmark"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// SuggestionTable is [Suggestions] for input with retractions, such as a transforms.Table. A suggestion is updated
// when its auction or seller changes.
func SuggestionTable(events Events) model.PCollection[Suggestion] {
	offers := transforms.Filter(eventsOfKind(events, nexmark.Auction), func(e nexmark.Event) bool { return Category(e.ID) == 0 })
	all := transforms.JoinByForeignKey(transforms.KeyBy(offers, id), transforms.KeyBy(eventsOfKind(events, nexmark.Person), id),
		func(_ int64, offer nexmark.Event) int64 { return offer.Ref },
		func(auction int64, _, seller nexmark.Event) Suggestion {
			return Suggestion{auction, seller.S1, seller.S2}
		})
	return transforms.Filter(transforms.Values(all), isInSelectedState)
}

// OfferTable is [Offers] for input with retractions.
func OfferTable(events Events) model.PCollection[Offer] {
	first := transforms.Filter(events, func(e nexmark.Event) bool { return Category(e.ID) == 0 })
	bids := transforms.KeyBy(eventsOfKind(first, nexmark.Bid), func(e nexmark.Event) nexmark.Event { return e })
	return transforms.Values(transforms.JoinByForeignKey(bids, transforms.KeyBy(eventsOfKind(first, nexmark.Auction), id),
		func(_, bid nexmark.Event) int64 { return bid.ID },
		func(_, bid, offer nexmark.Event) Offer { return Offer{bid.ID, bid.Ref, bid.Price, offer.S1} }))
}

// SellerTable returns a table with the average price of each seller's last ten sales. It supports retracted sales.
func SellerTable(sales model.PCollection[Sale]) model.PCollection[model.KV[int64, int64]] {
	windowed := transforms.Window(sales, model.WindowingStrategy{Windows: windowing.Global{}, Trigger: triggers.Always{}, Panes: model.Retracting})
	last := transforms.CombinePerKey(transforms.KeyBy(windowed, func(s Sale) int64 { return s.Seller }), transforms.Top(10, func(a, b Sale) int {
		return cmp.Or(cmp.Compare(a.Opened, b.Opened), cmp.Compare(a.Auction, b.Auction))
	}))
	return transforms.Map(last, func(kv model.KV[int64, []Sale]) model.KV[int64, int64] {
		sum := int64(0)
		for _, s := range kv.Value {
			sum += s.Price
		}
		return model.KVOf(kv.Key, sum/int64(len(kv.Value)))
	})
}
