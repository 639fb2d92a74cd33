package distributed

import (
	"encoding/binary"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// This file holds the watermark of a [source.Partitioned] source until a listing has confirmed it. After each listing,
// the enumerator sends every group its new splits, and then a confirmation with the time at which the listing began. A group
// may then emit the watermarks that it had reached before that time.

// confirmationID marks a confirmation, which travels as a split and is never stored.
const confirmationID = "\x00listed"

func listingConfirmationSplit(began model.Timestamp) source.Split {
	return source.Split{ID: confirmationID, Position: binary.AppendVarint(nil, int64(began))}
}

// A watermarkHold is the part of a group's watermark that waits for a confirmation. It is only in memory: after a restart, the
// watermark waits for one more listing.
type watermarkHold struct {
	listingStartedAt model.Timestamp  // when the last listing began
	waiting          []timedWatermark // oldest first
}

type timedWatermark struct{ watermark, at model.Timestamp }

// maxUnconfirmed bounds a hold while listings fail.
const maxUnconfirmed = 64

// watermarkHoldOf returns the hold of group g. The caller holds s.mu.
func (s *unboundedReadStep) watermarkHoldOf(g int) *watermarkHold {
	if s.holds[g] == nil {
		s.holds[g] = &watermarkHold{listingStartedAt: model.MinTimestamp}
	}
	return s.holds[g]
}

// recordIfListingConfirmation reports whether split is a confirmation, and records it.
func (s *unboundedReadStep) recordIfListingConfirmation(g int, split source.Split) bool {
	if split.ID != confirmationID {
		return false
	}
	began, _ := binary.Varint(split.Position)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.watermarkHoldOf(g).listingStartedAt = model.Timestamp(began)
	return true
}

// confirmedWatermark records that a group has reached a watermark, and returns how much of that it may emit.
func (s *unboundedReadStep) confirmedWatermark(g int, watermark model.Timestamp) model.Timestamp {
	s.mu.Lock()
	defer s.mu.Unlock()
	h, released := s.watermarkHoldOf(g), model.MinTimestamp
	for ; len(h.waiting) > 0 && h.waiting[0].at < h.listingStartedAt; h.waiting = h.waiting[1:] {
		released = h.waiting[0].watermark
	}
	h.waiting = append(h.waiting[:min(len(h.waiting), maxUnconfirmed)], timedWatermark{watermark, s.w.now()})
	return min(released, watermark)
}
