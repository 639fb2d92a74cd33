package oracle

import (
	"cmp"
	"iter"
	"slices"

	"github.com/millrace/millrace/testing/nexmark"
)

// An eventStream provides events 0 to count-1 in time order.
type eventStream struct {
	count   int64
	eventAt func(i int64) nexmark.Event
}

func (s eventStream) eventsOfKind(kind nexmark.Kind) iter.Seq[nexmark.Event] {
	return func(yield func(nexmark.Event) bool) {
		for i := range s.count {
			if e := s.eventAt(i); e.Kind == kind && !yield(e) {
				return
			}
		}
	}
}

func (s eventStream) eventsByID(kind nexmark.Kind) map[int64]nexmark.Event {
	all := map[int64]nexmark.Event{}
	for e := range s.eventsOfKind(kind) {
		all[e.ID] = e
	}
	return all
}

type bid struct{ auction, bidder, price, time int64 }

// bidsBy groups all bids by key. Each group is in time order.
func bidsBy[K comparable](s eventStream, key func(nexmark.Event) K) map[K][]bid {
	lists := map[K][]bid{}
	for e := range s.eventsOfKind(nexmark.Bid) {
		k := key(e)
		lists[k] = append(lists[k], bid{e.ID, e.Ref, e.Price, e.Time})
	}
	return lists
}

func compareBidsHighestFirst(a, b bid) int {
	return cmp.Or(cmp.Compare(b.price, a.price), cmp.Compare(a.auction, b.auction), cmp.Compare(a.bidder, b.bidder))
}

func bidFieldValues(bids []bid, field func(bid) int64) []int64 {
	list := make([]int64, len(bids))
	for i, b := range bids {
		list[i] = field(b)
	}
	return list
}

func lenInt64[T any](list []T) int64 { return int64(len(list)) }

func sum(list []int64) (total int64) {
	for _, n := range list {
		total += n
	}
	return total
}

// countDistinct returns the number of distinct values. It modifies list.
func countDistinct(list []int64) int64 {
	slices.Sort(list)
	return lenInt64(slices.Compact(list))
}
