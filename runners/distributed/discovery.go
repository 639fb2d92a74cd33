package distributed

import (
	"encoding/binary"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// This file holds back the watermark of a [source.Partitioned] source until split discovery has confirmed that no
// partition is missing. After each listing of the splits, the enumerator sends new splits to each split group (the
// splits under one key of the reader). It then sends a confirmation with the time at which the listing began. The group
// may then emit the watermarks that it had reached before that time.

// listingConfirmationSplitID is the ID of the pseudo-split with which the enumerator confirms a completed split listing to the
// reader. That split is never stored.
const listingConfirmationSplitID = "\x00listed"

func listingConfirmationSplit(startedAt model.Timestamp) source.Split {
	return source.Split{ID: listingConfirmationSplitID, Position: binary.AppendVarint(nil, int64(startedAt))}
}

// An unconfirmedWatermarks buffers the watermarks of a split group until the enumerator confirms a split listing that
// began after they were reached. The buffer is only in memory, so after a restart the watermark is held back until the
// next listing.
type unconfirmedWatermarks struct {
	listingStartedAt model.Timestamp  // when the last confirmed split listing began
	buffered         []timedWatermark // oldest first
}

type timedWatermark struct{ watermark, at model.Timestamp }

// maxUnconfirmedWatermarks limits the number of watermarks that are buffered per split group while split listings fail.
const maxUnconfirmedWatermarks = 64

// unconfirmedWatermarksOf returns the buffered watermarks of split group g. The caller holds s.mu.
func (s *unboundedReadStep) unconfirmedWatermarksOf(g int) *unconfirmedWatermarks {
	if s.unconfirmedBySplitGroup[g] == nil {
		s.unconfirmedBySplitGroup[g] = &unconfirmedWatermarks{listingStartedAt: model.MinTimestamp}
	}
	return s.unconfirmedBySplitGroup[g]
}

// recordIfListingConfirmation reports whether split is the enumerator's confirmation of a split listing. If so, it
// records the listing's start time for split group g.
func (s *unboundedReadStep) recordIfListingConfirmation(g int, split source.Split) bool {
	if split.ID != listingConfirmationSplitID {
		return false
	}
	startedAt, _ := binary.Varint(split.Position)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unconfirmedWatermarksOf(g).listingStartedAt = model.Timestamp(startedAt)
	return true
}

// confirmedWatermark records that split group g has reached the given watermark. It returns the watermark that the
// group may emit, which the group had reached before the last confirmed split listing began.
func (s *unboundedReadStep) confirmedWatermark(g int, watermark model.Timestamp) model.Timestamp {
	s.mu.Lock()
	defer s.mu.Unlock()
	h, released := s.unconfirmedWatermarksOf(g), model.MinTimestamp
	for ; len(h.buffered) > 0 && h.buffered[0].at < h.listingStartedAt; h.buffered = h.buffered[1:] {
		released = h.buffered[0].watermark
	}
	h.buffered = append(h.buffered[:min(len(h.buffered), maxUnconfirmedWatermarks)], timedWatermark{watermark, s.w.now()})
	return min(released, watermark)
}
