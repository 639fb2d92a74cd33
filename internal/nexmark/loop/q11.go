package loop

import (
	"context"

	"github.com/millrace/millrace/testing/nexmark"
)

// q11SessionGapMillis is the session gap in milliseconds.
const q11SessionGapMillis = 10_000

// A session holds a bid count and the times of the first and last bids.
type session struct{ bids, firstBidTime, lastBidTime int64 }

func (s session) mergedWith(other session) session {
	if s.bids == 0 {
		return other
	}
	return session{s.bids + other.bids, min(s.firstBidTime, other.firstBidTime), max(s.lastBidTime, other.lastBidTime)}
}

// q11 counts bids in sessions. The slice length equals the gap, so a bidder's bids within a slice belong to one
// session, and a session that does not continue in the next slice has ended.
func q11(ctx context.Context, n int64, p int) nexmark.Result {
	result := nexmark.Result{Query: nexmark.Q11}
	emit := func(bidder int64, s session) {
		result.Add(nexmark.Row(0).Int(bidder).Int(s.bids).Int(s.firstBidTime).Int(s.lastBidTime+q11SessionGapMillis), 1)
	}
	var open map[int64]session // by bidder
	forEachTimeSlice(ctx, n, p, q11SessionGapMillis, q11CollectSessions, func(parts []map[int64]session, _ int64) {
		slice := parts[0]
		for _, part := range parts[1:] {
			for bidder, s := range part {
				slice[bidder] = slice[bidder].mergedWith(s)
			}
		}
		q11ContinueSessions(open, slice, emit)
		open = slice
	})
	for bidder, s := range open {
		emit(bidder, s)
	}
	return result
}

// q11ContinueSessions handles the sessions that are open at the start of a time slice. A session that continues in the
// slice is merged with the bidder's session there. Any other session has ended and is emitted.
func q11ContinueSessions(open, slice map[int64]session, emit func(bidder int64, s session)) {
	for bidder, s := range open {
		if next, ok := slice[bidder]; ok && next.firstBidTime < s.lastBidTime+q11SessionGapMillis {
			slice[bidder] = s.mergedWith(next)
		} else {
			emit(bidder, s)
		}
	}
}

func q11CollectSessions(from, to, step int64) map[int64]session {
	sessions := map[int64]session{}
	var e nexmark.Event
	for i := from; i < to; i += step {
		if nexmark.At(i, &e); e.Kind == nexmark.Bid {
			sessions[e.Ref] = sessions[e.Ref].mergedWith(session{1, e.Time, e.Time})
		}
	}
	return sessions
}
