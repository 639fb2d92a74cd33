package keyholders

import (
	"slices"

	"github.com/millrace/millrace/model"
)

// This file finds the holder that a deletion or an update refers to.

// A release is the result of removing the former row of an event.
type release struct {
	// removed is the latest of the removed rows.
	removed version
	// isKnown is set if the event has matched a holder.
	isKnown bool
	doubt   doubt
}

// release removes the holder that an event describes as its former row.
func (s *keyState) release(e *Event, at model.Timestamp) release {
	i := s.find(e)
	if i < 0 {
		before := len(s.Holders)
		r := s.releaseUnmatched(e)
		if r.doubt == noDoubt && len(s.Holders) < before-1 {
			r.doubt = assumedAllRows
		}
		if !e.IsPartial && (!e.HasKey || r.removed == noVersion) {
			s.Early = append(s.Early, earlyDeparture{e.Before, e.Partition, e.Sent, at})
		}
		return r
	}

	r := release{removed: noVersion, isKnown: true}
	own := &s.Holders[i]
	if e.HasKey && slices.ContainsFunc(s.Holders[i+1:], func(h holder) bool { return h.Partition == e.Partition && h.hasRecordKeyOf(e) }) {
		s.SharesRecordKey = true
	}

	isLatest := i == len(s.Holders)-1
	hasLeftTwin := false
	departure := ^e.ID // an update is an arrival too
	switch {
	case slices.Contains(own.Events, departure):
		// The departure of a twin is repeated.
		return r
	case own.leavesTwin(e):
		own.Twins--
		hasLeftTwin = true
		if e.HasPosition {
			own.Events = append(own.Events, departure)
		}
	default:
		// The key was unique at each commit, so the rows that had it before a committed holder have left without an event.
		isCommitted := own.wasCommittedBefore(e)
		before := len(s.Holders)
		r.removed = s.remove(func(j int, h *holder) bool {
			return j == i || j < i && isCommitted && h.Partition == e.Partition
		})
		if e.IsStatement && len(s.Holders) < before-1 {
			r.doubt = assumedTruncated
		} else if len(s.Holders) < before-1 {
			r.doubt = foundTruncated
		}
	}

	// A TRUNCATE before this transaction would have the same events. A holder does not have the transactions of its twins.
	hasOlderHolder := hasLeftTwin || slices.ContainsFunc(s.Holders, func(h holder) bool { return e.Transaction == 0 || h.Transaction != e.Transaction })
	if e.Kind == Delete && e.HasKey && e.RecordKey == 0 && isLatest && hasOlderHolder && r.doubt == noDoubt {
		r.doubt = assumedShared
	}
	if !e.HasKey && e.Transaction == 0 && (e.Kind == Delete || e.Kind == Move) && isLatest && r.removed != noVersion && len(s.Holders) > 0 {
		r.doubt = assumedPresent
	}

	for j := range s.Holders {
		if h := &s.Holders[j]; h.Partition == e.Partition {
			h.HasOutlasted = true
		}
	}
	return r
}

// find returns the index of the holder that has the former row of an event, or -1.
func (s *keyState) find(e *Event) int {
	found := -1
	for i := range s.Holders {
		h := &s.Holders[i]
		switch {
		case !h.hasRecordKeyOf(e):
		case h.Identity == e.Before:
			return i
		case !e.IsPartial && h.Identity.agrees(e.Before):
			found = i
		}
	}
	return found
}

// leavesTwin reports whether an equal row remains when one leaves. Equal rows at a commit are the same row, which was loaded
// again after a TRUNCATE. With record keys, that is far more likely than a twin, so a twin needs evidence.
func (h *holder) leavesTwin(e *Event) bool {
	return h.Twins > 0 && !h.wasCommittedBefore(e) && (!e.HasKey || e.Transaction != 0)
}

// releaseUnmatched handles a former row that no holder has. The event may be repeated, or refer to a row that is older than
// the state. Or it may refer to a holder, and lack columns or follow a change that had no event.
func (s *keyState) releaseUnmatched(e *Event) (r release) {
	// Partitions may have been added, so a key's records are not always in one.
	inPartition := slices.ContainsFunc(s.Holders, func(h holder) bool { return h.Partition == e.Partition && h.hasRecordKeyOf(e) })

	// If the latest holder is the one that leaves, no row before it may return.
	leavesNone := e.HasKey && !s.SharesRecordKey && len(s.Holders) > 0 && !s.Holders[len(s.Holders)-1].HasOutlasted

	r.removed = s.remove(func(_ int, h *holder) bool {
		isEarlier := h.Partition == e.Partition || !inPartition && h.Sent <= e.Sent
		switch {
		case !isEarlier || h.HasOutlasted && !leavesNone || !h.hasRecordKeyOf(e):
			return false
		case s.SharesRecordKey:
			return h.wasCommittedBefore(e) && e.Kind != Tombstone
		case e.IsPartial || h.wasCommittedBefore(e):
			return true
		case e.HasKey:
			// Debezium fills a partial row with the defaults of its columns, so any row may be partial.
			r.doubt = assumedSameRow
			return true
		case h.Partition == e.Partition && e.Transaction == 0:
			r.doubt = assumedOtherRow
		}
		return false
	})
	return r
}

// forgetTruncated removes the holders that an insert shows to have left without an event. A table that is truncated and
// loaded again would otherwise gain a holder for each load.
//
// The key was unique at each commit, so a holder has left if one of a later transaction was committed. That transaction may
// still be open if the insert is a repetition. The holder has then outlasted the inserted row, and needs a second one.
func (s *keyState) forgetTruncated(e *Event) {
	var later uint64
	transactions := 0
	for i := len(s.Holders) - 1; i >= 0; i-- {
		switch h := &s.Holders[i]; {
		case !h.wasCommittedBefore(e) || !h.hasRecordKeyOf(e):
		case transactions > 1 || transactions == 1 && !h.HasOutlasted && h.Transaction != later:
			s.Holders = slices.Delete(s.Holders, i, i+1)
		case h.Transaction != later:
			later = h.Transaction
			transactions++
		}
	}
}
